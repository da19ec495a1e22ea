#include "broker/state/ground/command_name.h"

#define NAME(type, ...) [COMMAND_##type] = #type,

const char *command_name(enum command_type type)
{
    static const char *const names[] = {"", COMMAND_TABLE(NAME)};
    return names[type];
}
