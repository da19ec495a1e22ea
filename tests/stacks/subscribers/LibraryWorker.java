import avocet.client.AvocetClient;
import avocet.client.WorkOptions;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;

/** Workers on clients/java. test_outages.py describes the arguments. */
final class LibraryWorker {
  public static void main(String[] args) {
    for (String argument : args) {
      String[] words = argument.split(",");
      String[] urls = Arrays.stream(words).skip(3).map(port -> "mqtt://127.0.0.1:" + port)
          .toArray(String[]::new);
      AvocetClient.connect(urls).work(WorkOptions.of("orders/#").withGroup(words[0]),
          job -> Files.write(Path.of(words[0]), job.payload()));
    }
  }
}
