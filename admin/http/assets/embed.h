/* Files as parts of the program: the assembler puts each between two labels. */
#ifndef ADMIN_HTTP_EMBED_H
#define ADMIN_HTTP_EMBED_H

#include "base/bytes.h"

/* At file scope; `file` is a string. */
#define EMBED(label, file)                                                     \
    __asm__(".pushsection .rodata\n" #label ":\n.incbin \"" file "\"\n" #label \
            "_end:\n.byte 0\n.popsection\n");                                  \
    extern const uint8_t label[] __attribute__((visibility("hidden")));        \
    extern const uint8_t label##_end[] __attribute__((visibility("hidden")))
/* Its content; a NUL follows. */
#define EMBEDDED(label) bytes_of(label, (size_t)(label##_end - label))

#endif
