/*
 * Label selectors (metav1.LabelSelector): formats them for the API server, and evaluates them for the cache.
 * Pure logic, usable on any thread. The caller owns all arguments.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "base/error.h"

#define SELECTOR_TERMS_MAX 256

/*
 * Appends the selector to *out as NUL-terminated text, such as "app=web,tier in (a,b),!old". Returns
 * EA_PROTOCOL if the selector is invalid. An empty selector is invalid, because a Deployment cannot have one.
 */
enum err selector_text(const json_t *selector, struct buf *out, struct error *error);

/*
 * Returns true if the selector matches these labels, which may be NULL. The selector must have been validated
 * with selector_text().
 */
bool selector_matches(const json_t *selector, const json_t *labels);
