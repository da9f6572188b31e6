/* Checks whether anything listens on a port of this host. Stateless, and blocks for at most two seconds. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* True if neither 127.0.0.1 nor ::1 has a listener. A timeout does not prove that, so it returns false. */
bool local_port_is_closed(uint16_t port);

/* The decision of local_port_is_closed(). Each argument is the errno of a connection attempt, or 0. */
bool local_port_errors_mean_closed(int ipv4, int ipv6);
