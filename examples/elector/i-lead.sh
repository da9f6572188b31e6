#!/bin/sh
# i-lead.sh: exits with status 0 if this pod is the leader, 1 if it is not, and 2 if the leader is unknown.
#
#     i-lead.sh && make-the-backup
#
# With the strategy `renew`, another pod can be the leader one lease duration later, so long-running work must check again between steps.
# With `owner`, the pod remains the leader for as long as it exists.
#
# ELECTOR_GET_URL is the sidecar (default: http://localhost:6060/). POD_NAME defaults to the host name.
me=${POD_NAME:-$(uname -n)}
[ -n "$me" ] || exit 2 # an empty name would match an election without a leader
response=$(curl -sS --fail --max-time 2 "${ELECTOR_GET_URL:-http://localhost:6060/}") || exit 2
# Pod names need no JSON escaping, so a substring match is exact.
case $response in
*"\"name\":\"$me\""*) exit 0 ;;
esac
exit 1
