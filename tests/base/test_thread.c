#include "base/thread.h"

#include <criterion/criterion.h>
#include <pthread.h>
#include <signal.h>

struct facts {
    unsigned self;
    unsigned again;
    bool term_blocked;
};

static void note(void *arg)
{
    struct facts *f = arg;
    f->self = thread_self();
    f->again = thread_self();
    sigset_t set;
    (void)pthread_sigmask(SIG_SETMASK, NULL, &set);
    f->term_blocked = sigismember(&set, SIGTERM) == 1;
}

Test(thread, every_thread_has_its_own_number)
{
    struct facts a = {0};
    struct facts b = {0};
    struct thread *ta = thread_start("a", note, &a);
    struct thread *tb = thread_start("fifteen-chars-x", note, &b);
    thread_join(ta);
    thread_join(tb);
    cr_assert_neq(a.self, 0);
    cr_assert_eq(a.self, a.again);
    cr_assert_neq(a.self, b.self);
    cr_assert_neq(a.self, thread_self());
}

Test(thread, signals_are_left_to_the_main_thread)
{
    struct facts f = {0};
    thread_join(thread_start("a", note, &f));
    cr_assert(f.term_blocked);
    sigset_t set;
    (void)pthread_sigmask(SIG_SETMASK, NULL, &set);
    cr_assert_not(sigismember(&set, SIGTERM));
}

Test(thread, a_name_too_long_is_a_mistake, .signal = SIGABRT)
{
    struct facts f = {0};
    thread_join(thread_start("sixteen-chars-xx", note, &f));
}
