#include "storage/pages.h"

#include "base/error.h"
#include "base/mem.h"

#include <fcntl.h>
#include <lmdb.h>
#include <unistd.h>

_Static_assert(MDB_VERSION_MAJOR == 0 && MDB_VERSION_MINOR == 9 &&
                   sizeof(size_t) == sizeof(uint64_t),
               "this file knows the 64-bit page format of LMDB 0.9");

enum { PAGE_BRANCH = 1, PAGE_LEAF = 2, PAGE_OVERFLOW = 4, PAGE_TYPE = 0x6f };
enum { NODE_OVERFLOWS = 1, DEPTH_MAX = 32 };
enum { META_PAGES = 2, PAGE_SIZE_MIN = 4096, PAGE_SIZE_MAX = 32768 };
#define META_MAGIC 0xbeefc0deu

/* The offsets of the nodes follow it, up to `lower`. The nodes fill the page
 * from `upper` on. All numbers are in host order. */
struct page_header {
    uint64_t number;
    uint16_t padding, flags;
    union {
        struct {
            uint16_t lower, upper;
        };
        uint32_t span; /* the pages of an overflowing value */
    };
};

/* The key follows it. In a leaf, so does the value or its first page. */
struct node_header {
    uint32_t size;  /* of the value; in a branch, the child's low bits */
    uint16_t flags; /* in a branch, the child's high bits */
    uint16_t key_size;
};

struct node {
    struct node_header header;
    struct bytes key, data;
};

struct page {
    uint64_t number;
    bool leaf;
    uint8_t *bytes;
    struct page_header header;
    size_t count; /* of nodes */
};

/* The integer keys that a page may hold, inclusive. */
struct bounds {
    uint64_t low, high;
};

struct walk {
    const struct page_file *file;
    const struct page_visitor *visitor;
    bool integer_keys;
    uint64_t from_key;
};

static uint64_t number_of(struct bytes b)
{
    uint64_t number = 0;
    if (b.len == sizeof number) {
        memcpy(&number, b.p, sizeof number);
    }
    return number;
}

static void prefetch(const struct page_file *f, uint64_t page)
{
    struct page_prefetch *p = f->prefetch;
    if (p == NULL || p->blocks_left == 0) {
        return;
    }
    uint64_t block = page * f->page_size / p->block_bytes;
    if ((p->requested[block / 8] >> block % 8 & 1) == 0) {
        p->requested[block / 8] |= (uint8_t)(1U << block % 8);
        p->blocks_left--;
        (void)posix_fadvise(f->fd, (off_t)(block * p->block_bytes),
                            (off_t)p->block_bytes, POSIX_FADV_WILLNEED);
    }
}

/* Returns `size` bytes from the start of a page for mem_free(), or NULL. */
static uint8_t *read_pages(const struct page_file *f, uint64_t page,
                           size_t size)
{
    if (page >= f->page_count || size > (f->page_count - page) * f->page_size) {
        return NULL;
    }
    prefetch(f, page);
    uint8_t *bytes = mem_alloc(size);
    if (pread(f->fd, bytes, size, (off_t)(page * f->page_size)) !=
        (ssize_t)size) {
        mem_free(bytes);
        return NULL;
    }
    return bytes;
}

static bool load_page(const struct page_file *f, struct page *p)
{
    struct page_header *h = &p->header;
    p->bytes = read_pages(f, p->number, f->page_size);
    if (p->bytes == NULL) {
        return false;
    }
    memcpy(h, p->bytes, sizeof *h);
    p->count = (h->lower - sizeof *h) / sizeof(uint16_t);
    return h->number == p->number &&
           (h->flags & PAGE_TYPE) == (p->leaf ? PAGE_LEAF : PAGE_BRANCH) &&
           h->lower > sizeof *h && h->lower <= h->upper &&
           h->upper < f->page_size;
}

static bool parse_node(const struct page_file *f, const struct page *p,
                       size_t offset, struct node *n)
{
    if (offset + sizeof n->header > f->page_size) {
        return false;
    }
    memcpy(&n->header, p->bytes + offset, sizeof n->header);
    offset += sizeof n->header;
    struct reader r =
        reader_of(bytes_of(p->bytes + offset, f->page_size - offset));
    size_t size = (n->header.flags & NODE_OVERFLOWS) != 0 ? sizeof(uint64_t)
                                                          : n->header.size;
    n->key = reader_bytes(&r, n->header.key_size);
    n->data = reader_bytes(&r, p->leaf ? size : 0);
    return !r.failed;
}

static size_t node_size(const struct node *n)
{
    return (sizeof n->header + n->key.len + n->data.len + 1) / 2 * 2;
}

static bool node_at(const struct walk *w, const struct page *p, size_t index,
                    struct node *n)
{
    uint16_t offset = 0;
    memcpy(&offset, p->bytes + sizeof p->header + index * sizeof offset,
           sizeof offset);
    return offset >= p->header.upper && parse_node(w->file, p, offset, n);
}

static bool is_well_formed(const struct walk *w, const struct page *p,
                           struct bounds bounds)
{
    size_t end = p->header.upper;
    for (size_t i = 0; i < p->count; i++) {
        struct node n;
        if (!node_at(w, p, i, &n)) {
            return false;
        }
        end += node_size(&n);
        if (!w->integer_keys || (!p->leaf && i == 0)) {
            continue; /* a branch's first key has no meaning */
        }
        uint64_t key = number_of(n.key);
        if (n.key.len != sizeof key || key < bounds.low || key > bounds.high ||
            (p->leaf && n.header.flags > NODE_OVERFLOWS)) {
            return false;
        }
        bounds.low = key + 1;
    }
    return end == w->file->page_size;
}

static int report(const struct walk *w, uint64_t page, bool is_leaf)
{
    return w->visitor->damage(w->visitor->ctx, page, is_leaf);
}

static int visit_row(const struct walk *w, const struct node *n)
{
    const struct page_visitor *v = w->visitor;
    if ((n->header.flags & NODE_OVERFLOWS) == 0) {
        return v->row(v->ctx, n->key, n->data);
    }
    struct page_header h;
    uint64_t page = number_of(n->data);
    uint8_t *bytes = read_pages(w->file, page, sizeof h + n->header.size);
    if (bytes == NULL) {
        return report(w, page, false);
    }
    memcpy(&h, bytes, sizeof h);
    bool sound = h.number == page && (h.flags & PAGE_TYPE) == PAGE_OVERFLOW;
    int rc = sound ? 0 : report(w, page, false);
    if (rc == 0) {
        rc = v->row(v->ctx, n->key, bytes_of(bytes + sizeof h, n->header.size));
    }
    mem_free(bytes);
    return rc;
}

static struct bounds child_bounds(const struct walk *w, const struct page *p,
                                  size_t index, struct bounds bounds)
{
    struct node n;
    if (index > 0 && node_at(w, p, index, &n)) {
        bounds.low = number_of(n.key);
    }
    if (index + 1 < p->count && node_at(w, p, index + 1, &n)) {
        bounds.high = number_of(n.key) - 1;
    }
    return bounds;
}

// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep
static int walk_page(const struct walk *w, uint64_t number, unsigned depth,
                     struct bounds bounds)
{
    struct page p = {.number = number, .leaf = depth == 1};
    bool sound = load_page(w->file, &p) && is_well_formed(w, &p, bounds);
    int rc = sound ? 0 : report(w, number, p.leaf);
    struct node n;
    for (size_t i = 0; sound && rc == 0 && i < p.count && node_at(w, &p, i, &n);
         i++) {
        if (p.leaf) {
            bool skips = w->integer_keys && number_of(n.key) < w->from_key;
            rc = skips ? 0 : visit_row(w, &n);
            continue;
        }
        struct bounds child = child_bounds(w, &p, i, bounds);
        if (child.high >= w->from_key) {
            rc = walk_page(w, (uint64_t)n.header.flags << 32 | n.header.size,
                           depth - 1, child);
        }
    }
    mem_free(p.bytes);
    return rc;
}

int pages_walk(const struct page_file *file, const struct page_tree *tree,
               uint64_t from_key, const struct page_visitor *visitor)
{
    const struct walk w = {.file = file,
                           .visitor = visitor,
                           .integer_keys = (tree->flags & MDB_INTEGERKEY) != 0,
                           .from_key = from_key};
    if (tree->root == UINT64_MAX) {
        return 0;
    }
    if (tree->depth == 0 || tree->depth > DEPTH_MAX) {
        return report(&w, tree->root, false);
    }
    return walk_page(&w, tree->root, tree->depth,
                     (struct bounds){0, UINT64_MAX});
}

/* ---- without a tree */

static int skip_damage(void *ctx, uint64_t page, bool is_leaf)
{
    return ERR_NOTFOUND;
}

int pages_carve(const struct page_file *file, uint64_t page, bool knows_count,
                const struct page_visitor *visitor)
{
    const struct page_visitor quiet = {visitor->row, skip_damage, visitor->ctx};
    const struct walk w = {.file = file, .visitor = &quiet};
    struct page p = {.number = page, .leaf = true};
    bool has_header = load_page(file, &p);
    bool usable = p.bytes != NULL && (has_header || knows_count);
    size_t lowest = has_header ? p.header.upper : sizeof p.header;
    size_t last_row = file->page_size;
    int rc = 0;
    for (size_t at = last_row; usable && rc == 0 && at >= lowest; at -= 2) {
        struct node n;
        if (parse_node(file, &p, at, &n) && n.key.len > 0 &&
            n.header.flags <= NODE_OVERFLOWS &&
            (has_header || at + node_size(&n) == last_row)) {
            rc = visit_row(&w, &n);
            last_row = rc == 0 ? at : last_row;
            rc = rc == ERR_NOTFOUND ? 0 : rc;
        }
    }
    mem_free(p.bytes);
    return rc;
}

int pages_scan(const struct page_file *file, const uint8_t *skipped,
               const struct page_visitor *visitor)
{
    const struct walk w = {.file = file, .visitor = visitor};
    int rc = 0;
    for (uint64_t page = META_PAGES; rc == 0 && page < file->page_count;
         page++) {
        if ((skipped[page / 8] >> page % 8 & 1) != 0) {
            continue;
        }
        struct page_header h = {0};
        (void)!pread(file->fd, &h, sizeof h, (off_t)(page * file->page_size));
        unsigned type = h.number == page ? h.flags & PAGE_TYPE : 0;
        if (type == PAGE_OVERFLOW && h.span > 0) {
            page += h.span - 1;
        } else if (type != PAGE_BRANCH) {
            rc = walk_page(&w, page, 1, (struct bounds){0});
        }
    }
    return rc;
}

struct meta_page {
    struct page_header header;
    uint32_t magic, version;
    uint64_t address, map_size;
    struct page_tree free, main;
    uint64_t last_page, transaction;
};

static bool read_meta(int fd, size_t offset, struct meta_page *m)
{
    return pread(fd, m, sizeof *m, (off_t)offset) == sizeof *m &&
           m->magic == META_MAGIC && m->version == 1 &&
           m->free.page_size >= PAGE_SIZE_MIN &&
           m->free.page_size <= PAGE_SIZE_MAX && m->last_page < UINT32_MAX &&
           m->header.number * m->free.page_size == offset;
}

bool pages_open(int fd, struct page_file *file, struct page_roots *roots)
{
    struct meta_page first;
    struct meta_page second;
    bool has_first = read_meta(fd, 0, &first);
    bool has_second = false;
    for (size_t size = PAGE_SIZE_MIN; !has_second && size <= PAGE_SIZE_MAX;
         size *= 2) {
        has_second = read_meta(fd, size, &second);
    }
    if (!has_first && !has_second) {
        return false;
    }
    const struct meta_page *m =
        !has_second || (has_first && first.transaction > second.transaction)
            ? &first
            : &second;
    *file = (struct page_file){fd, m->free.page_size, m->last_page + 1, NULL};
    *roots = (struct page_roots){m->free, m->main, m->transaction,
                                 has_first != has_second};
    return true;
}
