#include "electctl/drain_result.h"

#include "core/names.h"
#include "core/pause_name.h"
#include "electctl/request.h"

bool drain_is_marker(const char *leader)
{
    return str_ends(str_of(leader), STR(RUN_DONE));
}

const char *drain_expired_leader(const json_t *info, uint64_t first, uint64_t successor)
{
    size_t i;
    json_t *event;
    json_array_foreach(json_object_get(info, "events"), i, event)
    {
        uint64_t token = object_token(event);
        if (strcmp(object_text(event, "action"), "expired") == 0 && token >= first && token < successor &&
            pause_id(str_of(object_text(event, "leader"))).n == 0 &&
            !drain_is_marker(object_text(event, "leader"))) {
            return object_text(event, "leader");
        }
    }
    return NULL;
}
