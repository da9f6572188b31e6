#include "base/tree.h"

#include <assert.h>
#include <stdint.h>

/* The finalizer of splitmix64, which makes the priorities of evenly spaced addresses look independent. */
static uint64_t priority_of(const struct tree_node *node)
{
    uint64_t x = (uintptr_t)node;
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31);
}

void tree_insert(struct tree_node **root, struct tree_node *node, const void *key, tree_compare *compare)
{
    uint64_t priority = priority_of(node);
    struct tree_node **link = root;
    while (*link != NULL && priority_of(*link) > priority) {
        link = compare(key, *link) < 0 ? &(*link)->left : &(*link)->right;
    }
    /* Split the subtree at this position by the key. The two halves become the new node's children. */
    struct tree_node *rest = *link;
    struct tree_node **lesser = &node->left;
    struct tree_node **greater = &node->right;
    while (rest != NULL) {
        if (compare(key, rest) > 0) {
            *lesser = rest;
            lesser = &rest->right;
            rest = rest->right;
        } else {
            *greater = rest;
            greater = &rest->left;
            rest = rest->left;
        }
    }
    *lesser = NULL;
    *greater = NULL;
    *link = node;
}

void tree_remove(struct tree_node **root, struct tree_node *node, const void *key, tree_compare *compare)
{
    struct tree_node **link = root;
    while (*link != node) {
        assert(*link != NULL);
        link = compare(key, *link) < 0 ? &(*link)->left : &(*link)->right;
    }
    struct tree_node *lesser = node->left;
    struct tree_node *greater = node->right;
    while (lesser != NULL && greater != NULL) {
        if (priority_of(lesser) > priority_of(greater)) {
            *link = lesser;
            link = &lesser->right;
            lesser = lesser->right;
        } else {
            *link = greater;
            link = &greater->left;
            greater = greater->left;
        }
    }
    *link = lesser != NULL ? lesser : greater;
    *node = (struct tree_node){NULL, NULL};
}

static void push(struct tree_cursor *cursor, struct tree_node *node)
{
    assert(cursor->n < TREE_DEPTH_MAX);
    cursor->pending[cursor->n++] = node;
}

void tree_seek(struct tree_cursor *cursor, struct tree_node *root, const void *key, tree_compare *compare)
{
    cursor->n = 0;
    for (struct tree_node *at = root; at != NULL;) {
        if (compare(key, at) < 0) {
            push(cursor, at);
            at = at->left;
        } else {
            at = at->right;
        }
    }
}

struct tree_node *tree_next(struct tree_cursor *cursor)
{
    if (cursor->n == 0) {
        return NULL;
    }
    struct tree_node *next = cursor->pending[--cursor->n];
    for (struct tree_node *at = next->right; at != NULL; at = at->left) {
        push(cursor, at);
    }
    return next;
}
