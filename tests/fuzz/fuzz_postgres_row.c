/* Keys and values of the PostgreSQL store: what is accepted, and any text that is stored, survives a round trip as ASCII. */
#include <stdlib.h>

#include "store/postgres/codec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static void round_trip(const struct cas_record *record)
{
    struct buf first = BUF_EMPTY;
    struct buf second = BUF_EMPTY;
    struct cas_record again;
    pg_value_write(record, &first);
    for (size_t i = 0; i < first.n; i++) {
        require(first.p[i] >= ' ' && first.p[i] <= '~');
    }
    pg_value_read(buf_str(&first), &again);
    pg_value_write(&again, &second);
    require(again.invalid == NULL && str_eq(buf_str(&first), buf_str(&second)));
    require(!str_is_utf8(record->metadata) || str_eq(again.metadata, record->metadata));
    cas_record_fini(&again);
    buf_fini(&first);
    buf_fini(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str input = str_from(data, size);
    struct cas_record record;
    pg_value_read(input, &record);
    if (record.invalid == NULL) {
        round_trip(&record);
    }
    cas_record_fini(&record);
    if (size <= METADATA_BYTES_MAX) {
        round_trip(&(struct cas_record){.metadata = input});
    }

    struct error ignored;
    struct election_id id;
    struct buf key = BUF_EMPTY;
    require(!pg_key_read(input, &id) || str_starts(input, STR("election/")));
    pg_key_write(STR("kind"), input, &key);
    bool valid = pg_key_read(buf_str(&key), &id);
    require(str_plain(buf_str(&key)) == key.n && valid == (name_check("election", input, &ignored) == EA_OK));
    require(!valid || str_eq(str_from(id.election, id.election_bytes), input));
    buf_fini(&key);

    struct cas_renewal renewal;
    require(!pg_renewal_read(input, STR("epoch"), &id, &renewal) || renewal.renews == 0 ||
            str_ends(str_of(renewal.version), STR("@epoch")));
    return 0;
}
