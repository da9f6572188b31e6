#!/usr/bin/env bash
# only-leader.sh ELECTION TERM_MS -- COMMAND ARGS...
#
# Runs COMMAND if this host wins ELECTION (NAME or KIND/NAME), with the fencing token in ELECTION_TOKEN.
# Exits with the status of COMMAND, or with 0 if another host is the leader.
#
# The lease is renewed while COMMAND or any of its children runs, and released afterward. If the lease is lost or cannot be renewed,
# these processes receive SIGTERM, and SIGKILL up to a second later. SIGKILL is sent a tenth of the term before the lease expires.
#
#     AGENT                  agent URL (default: http://localhost:8080)
#     CANDIDATE              candidate name (default: the host name)
#     ELECTION_BEARER        bearer token
#     ELECTION_BEARER_FILE   file that contains the bearer token
#     ELECTION_TLS_CA        CA certificates for an https URL
#
# Requires bash 4.4, curl and Linux. Prefer `electctl run` where it is installed: see examples/run.
set -euo pipefail
[ $# -ge 4 ] && [ "$3" = -- ] || { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0" >&2; exit 2; }
agent=${AGENT:-http://localhost:8080}
agent=${agent%/} election=$1 term=$2
for character in ' %20' '?%3F' '#%23'; do # these would end the URL path
    election=${election//"${character:0:1}"/${character:1}}
done
shift 3
read -r uuid </proc/sys/kernel/random/uuid
# A unique name, because a request from an earlier run may still be in flight.
candidate=${CANDIDATE:-$(hostname)}.${uuid%%-*}
grace=$((term < 5000 ? term / 5 : 1000))
margin=$((term / 10)) # for the clock's resolution, and for a SIGKILL that a busy host delays

# Sets `now` to the monotonic time in milliseconds, including suspend. The resolution is 10 ms.
now() {
    read -r now _ </proc/uptime
    now=$((10#${now/./} * 10))
}

# Reaches curl through a pipe, because other local users can see arguments.
authorization() {
    local bearer=${ELECTION_BEARER:-}
    [ -z "${ELECTION_BEARER_FILE:-}" ] || bearer=$(<"$ELECTION_BEARER_FILE")
    bearer=${bearer#$'\xef\xbb\xbf'} # byte order mark
    [ -z "$bearer" ] || echo "Authorization: Bearer ${bearer//[[:space:]]/}"
}

# METHOD BODY TIMEOUT_MS: sets `status` (000 without a response), `response`, and the lease deadline `until`.
request() {
    now
    sent=$now
    response=$(curl -sS --max-time "$(seconds "$3")" -X "$1" -H 'Content-Type: application/json' -d "$2" -w '\n%{http_code}' \
        -H @<(authorization) ${ELECTION_TLS_CA:+--cacert "$ELECTION_TLS_CA"} "$agent/election/$election") || true
    status=${response##*$'\n'} response=${response%$'\n'*}
    until=$((sent + $(field expires_in) - margin))
}
field() {
    local value
    value=$(sed -n "s/.*\"$1\":\"\{0,1\}\([^\",}]*\).*/\1/p" <<<"$response")
    echo "${value:-0}"
}
seconds() { printf '%d.%03d' $(($1 / 1000)) $(($1 % 1000)); }

# Runs the command in its own session and kills it at the deadline. Descriptor 3 delivers a new deadline after each renewal.
# This is a separate process, so the deadline holds even if the rest of the script hangs or is killed.
keep() { # GRACE UNTIL COMMAND...: prints the exit code
    local grace=$1 until=$2 command code=0 signaled= pause
    shift 2
    setsid "$@" </dev/null >&4 3<&- 4>&- &
    command=$!
    trap 'kill -TERM -- "-$command"' TERM
    while kill -0 "$command" || kill -0 -- "-$command"; do
        now
        printf -v pause '0.%03d' $((until - now > 100 ? 100 : until - now > 10 ? until - now : 10))
        # A read with a timeout could stop in the middle of a number, and the rest would look like a past deadline.
        if read -t 0 -u 3; then read -r -u 3 until; else sleep "$pause"; fi
        now
        if [ "$now" -ge "$until" ]; then
            kill -KILL -- "-$command"
        elif [ -z "$signaled" ] && [ "$now" -ge $((until - grace)) ]; then
            signaled=1
            kill -TERM -- "-$command"
        fi
    done 2>/dev/null
    wait "$command" 2>/dev/null || code=$?
    echo "$code"
}

# Retry for up to one term while the agent or its store is unavailable.
now
retry_until=$((now + term))
while request POST "{\"candidate\":\"$candidate\",\"term\":$term}" 5000 && [ "$status" != 200 ]; do
    now
    case $status in
    000 | 412 | 429 | 5??) [ "$now" -ge $retry_until ] || { sleep 1; continue; } ;;
    esac
    echo "campaign for $election failed at $agent: $response" >&2
    exit 1
done
if [ "$(field elected)" != true ]; then
    echo "$(field leader) is the leader of $election" >&2
    exit 0
fi
ELECTION_TOKEN=$(field token)
export ELECTION_TOKEN
now
if [ "$now" -ge $((until - grace)) ]; then
    echo "the campaign for $election took $((now - sent)) ms, which leaves too little of the lease; increase TERM_MS" >&2
    exit 1
fi

exec 3<> <(:) 4>&1 # a pipe to keep(), and the command's stdout
exec 5< <(exec setsid bash -c "$(declare -f now keep); keep \"\$@\"" keep $grace $until "$@")
keeper=$!
trap 'kill -TERM $keeper' INT TERM HUP # renewals continue until the command exits

# Renew after a third of the lease, and retry failures until it expires.
valid=$until due=$((sent + (until - sent) / 3)) code=
while
    now
    read -r -t "$(seconds $((due > now ? due - now : 1)))" -u 5 code
    [ $? -gt 128 ] # the command is still running
do
    now
    left=$((valid - now))
    [ $left -le 0 ] || request PATCH "{\"leader\":\"$candidate\",\"term\":$term,\"token\":\"$ELECTION_TOKEN\"}" $((left < term / 3 ? left : term / 3))
    now
    if [ "$now" -ge $valid ] || [ "$status" = 404 ] || [ "$status" = 409 ]; then
        echo "leadership of $election is lost" >&2
        echo $((now + grace < valid ? now + grace : valid)) >&3
        # A handover rejects renewals, and waits for the resignation.
        read -r -u 5 code && [ "$status" = 409 ] && break
        exit "${code:-1}"
    elif [ "$status" = 200 ]; then
        valid=$until due=$((sent + (until - sent) / 3))
        echo $valid >&3
    else
        due=$((now + term / 10))
    fi
done
request DELETE "{\"leader\":\"$candidate\",\"token\":\"$ELECTION_TOKEN\"}" 5000
exit "${code:-1}"
