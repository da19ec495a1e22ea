/* The space that the lanes take in a checkpoint. */
#include "broker/state/ground/store/lanes_private.h"

struct lanes_footprint lanes_measure(struct tables_view *view)
{
    struct lanes_footprint footprint = {0};
    struct bytes value;
    if (tables_view_get(view, ROW_LANE, 0, &value) != 0) {
        return footprint;
    }
    struct lanes stored = {0};
    struct reader r = reader_of(value);
    lanes_decode_totals(&stored, &r);
    footprint.estimated_bytes =
        stored.totals.disk_bytes + stored.totals.tag_bytes;
    for (unsigned table = ROW_LANE; table < ROW_LANE_TABLES_END; table++) {
        footprint.page_bytes += tables_view_bytes(view, (uint8_t)table);
    }
    return footprint;
}
