/*
 * An intrusive list, both ways linked. The caller embeds `struct list`; a list's head is one, too. An element is in a
 * list or in none (list_init() says so): removing it is harmless then. One thread.
 *
 *     struct list *at = head.next;
 *     while (at != &head) { struct x *x = CONTAINER_OF(at, struct x, link); at = at->next; ... }
 */
#pragma once

#include <stdbool.h>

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

/* Puts an element that is in no list in front of `at`: at the end, if that is the head. */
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

/* From wherever it is to the end of `head`. */
static inline void list_move(struct list *head, struct list *element)
{
    list_remove(element);
    list_insert(head, element);
}
