import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** The work of the shop's workers. Their arguments are those of tests/shop/worker.py. */
record Ledger(String file) {
  void write(String topic) {
    String[] levels = topic.split("/");
    String line = Integer.parseInt(levels[1]) + " " + levels[2] + "\n";
    try {
      Thread.sleep(50);
      Files.writeString(Path.of(file), line, StandardOpenOption.APPEND);
    } catch (IOException | InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }
}
