/*
 * An intrusive ordered set. The caller embeds a `struct tree_node` in each element, and keeps a pointer to
 * the root, which is NULL while the tree is empty. The tree never allocates and is not thread-safe.
 *
 * It is a treap whose heap priority is a hash of the node's address, so it stays balanced whatever keys
 * clients choose. An element must not move in memory while it is in a tree.
 */
#pragma once

#include <stddef.h>

/* Even with a billion nodes, the probability of reaching this depth is below 1e-30. */
#define TREE_DEPTH_MAX 256

struct tree_node {
    struct tree_node *left;
    struct tree_node *right;
};

/* Returns a negative number, 0 or a positive number if `key` sorts before, at or after the node's key. */
typedef int tree_compare(const void *key, const struct tree_node *node);

/* Adds a node. `key` is its key, which no other node in the tree may have. */
void tree_insert(struct tree_node **root, struct tree_node *node, const void *key, tree_compare *compare);

/* Removes a node that is in the tree. `key` is its key. */
void tree_remove(struct tree_node **root, struct tree_node *node, const void *key, tree_compare *compare);

/* A position in a tree. Any change to the tree invalidates it. */
struct tree_cursor {
    struct tree_node *pending[TREE_DEPTH_MAX]; /* a stack, with the next node on top */
    size_t n;
};

/* Positions the cursor before the first node that sorts after `key`. */
void tree_seek(struct tree_cursor *cursor, struct tree_node *root, const void *key, tree_compare *compare);

/* Returns the next node in order, or NULL at the end. */
struct tree_node *tree_next(struct tree_cursor *cursor);
