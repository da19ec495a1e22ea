package avocet.client;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;

/**
 * The start of one Spring context. It only warns, and holds no job back, because a bean may wait
 * for a job while it is created. It does not need Spring's classes. Any thread may use it.
 */
final class Startup {
  private static final Set<Startup> IN_PROGRESS = ConcurrentHashMap.newKeySet();

  private final AtomicBoolean hasWarned = new AtomicBoolean();
  private volatile BooleanSupplier isActive = () -> false;

  /** Returns what a worker that is created now must run before each job. */
  static Runnable watch() {
    IN_PROGRESS.removeIf(startup -> !startup.isActive.getAsBoolean());
    List<Startup> startups = List.copyOf(IN_PROGRESS);
    return () -> startups.forEach(Startup::noteJob);
  }

  /** A start that fails has no event. It makes {@code isActive} false instead. */
  void begin(BooleanSupplier isActive) {
    this.isActive = isActive;
    IN_PROGRESS.add(this);
  }

  void end() {
    isActive = () -> false;
    IN_PROGRESS.remove(this);
  }

  private void noteJob() {
    if (isActive.getAsBoolean() && hasWarned.compareAndSet(false, true)) {
      Log.warning("a job has started before the Spring context, so an @EventListener can miss its "
          + "events; start the worker in a method with "
          + "@EventListener(ApplicationReadyEvent.class)");
    }
  }
}
