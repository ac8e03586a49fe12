#include "CKraftThread.h"

#include <stdatomic.h>
#include <stdlib.h>

// Entries are only ever added, so readers need no lock. A program has few types of state machines.
struct entry {
    const void *type;
    void *value;
    struct entry *next;
};

static _Atomic(struct entry *) first;

void *kraft_type_value(const void *type) {
    for (struct entry *entry = atomic_load(&first); entry != NULL; entry = entry->next) {
        if (entry->type == type) {
            return entry->value;
        }
    }
    return NULL;
}

void kraft_set_type_value(const void *type, void *value) {
    struct entry *entry = malloc(sizeof *entry);
    if (entry == NULL) {
        abort();
    }
    *entry = (struct entry){.type = type, .value = value, .next = atomic_load(&first)};
    while (!atomic_compare_exchange_weak(&first, &entry->next, entry)) {
    }
}
