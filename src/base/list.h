/*
 * An intrusive, circular, doubly linked list. The caller embeds a `struct list` in each element and uses
 * another one as the head. The list never allocates and is not thread-safe. After list_init() or
 * list_remove(), an element is in no list, and removing it again is harmless.
 *
 *     for (struct list *at = head.next; at != &head; at = at->next) {
 *         struct x *x = CONTAINER_OF(at, struct x, link);
 *     }
 */
#pragma once

struct list {
    struct list *prev;
    struct list *next;
};

static inline void list_init(struct list *list)
{
    list->prev = list;
    list->next = list;
}

static inline bool list_is_empty(const struct list *head)
{
    return head->next == head;
}

/* Inserts `element`, which must be in no list, before `at`. If `at` is the head, this appends it. */
static inline void list_insert(struct list *at, struct list *element)
{
    element->prev = at->prev;
    element->next = at;
    at->prev->next = element;
    at->prev = element;
}

static inline void list_remove(struct list *element)
{
    element->prev->next = element->next;
    element->next->prev = element->prev;
    list_init(element);
}

/* Moves `element` from its current list, if any, to the end of `head`. */
static inline void list_move(struct list *head, struct list *element)
{
    list_remove(element);
    list_insert(head, element);
}
