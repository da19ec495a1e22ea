package worker;

import io.smallrye.common.annotation.Blocking;
import jakarta.enterprise.context.ApplicationScoped;
import java.nio.charset.StandardCharsets;
import org.eclipse.microprofile.reactive.messaging.Incoming;

/** Takes 50 ms for each job, and prints it. A job that is not a number fails. */
@ApplicationScoped
public class QuarkusWorker {
  @Incoming("jobs")
  @Blocking
  void run(byte[] job) throws InterruptedException {
    Thread.sleep(50);
    System.out.println("done " + Integer.parseInt(new String(job, StandardCharsets.UTF_8)));
  }
}
