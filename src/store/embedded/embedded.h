/*
 * The embedded store serves a single agent without a database server. Each worker holds its share of the
 * leases in memory, and a writer thread persists them in a file. DESIGN.md explains why a crash cannot cause
 * two leaders.
 *
 * The main thread opens and closes the store. Close it after the workers' loops have stopped and before they
 * are freed.
 */
#pragma once

#include "base/error.h"
#include "store/driver.h"

extern const struct store_ops store_embedded_ops;

/* Inputs from the system that tests replace. */
struct embedded_seams {
    const char *boot_id_file;
};

/*
 * Like store_embedded_ops.open, but with replaceable inputs. Fails with EA_BUSY if another process uses the
 * directory, EA_CORRUPT if the file is damaged (it is left unchanged), EA_CONFIG if the directory is
 * unusable, or EA_IO.
 */
enum err embedded_open(struct store **out, const struct store_options *options,
                       const struct embedded_seams *seams, struct error *error);
