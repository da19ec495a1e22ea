/* POST /data/import: a batch of import records from avocetctl. */
#ifndef ADMIN_HTTP_OPERATIONS_IMPORT_H
#define ADMIN_HTTP_OPERATIONS_IMPORT_H

struct request;

void api_data_import(struct request *q);

#endif
