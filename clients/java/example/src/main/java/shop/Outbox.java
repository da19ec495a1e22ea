package shop;

import avocet.client.AvocetClient;
import avocet.client.Message;
import avocet.client.Schedule;
import avocet.client.UnavailableException;
import avocet.client.UnknownOutcomeException;
import java.time.OffsetDateTime;
import java.util.List;
import java.util.UUID;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

/**
 * Publishes the jobs of committed transactions. A call to Avocet inside a transaction would survive
 * its rollback, and a call after it would be lost in a crash.
 */
@Component
class Outbox {
  private static final Logger LOG = LoggerFactory.getLogger(Outbox.class);

  record Row(UUID id, long orderId, String task, OffsetDateTime due) {}

  private final JdbcClient db;
  private final AvocetClient avocet;

  Outbox(JdbcClient db, AvocetClient avocet) {
    this.db = db;
    this.avocet = avocet;
  }

  /** Adds a job to the caller's transaction, or with a due time, the order's time-out. */
  @Transactional(propagation = Propagation.MANDATORY)
  void add(long orderId, String task, OffsetDateTime due) {
    db.sql("INSERT INTO outbox (id, order_id, task, due) VALUES (?, ?, ?, ?)")
        .params(UUID.randomUUID(), orderId, task, due).update();
  }

  /** A row stays until Avocet has stored it. Its id makes a repeat a duplicate. */
  @Scheduled(fixedDelay = 200)
  @Transactional
  void relay() {
    List<Row> rows = db.sql(
        """
        SELECT * FROM outbox WHERE next_try <= CURRENT_TIMESTAMP
        ORDER BY next_try LIMIT 500 FOR UPDATE SKIP LOCKED
        """).query(Row.class).list();
    int refusals = 0;
    for (Row row : rows) {
      try {
        publish(row);
      } catch (UnavailableException | UnknownOutcomeException e) {
        LOG.warn("the outbox waits: {}", e.getMessage());
        return;
      } catch (RuntimeException refused) { // a full queue, for example, must not stop the others
        if (refusals++ == 0) { // one line for each batch
          LOG.warn("{} waits: {}", row, refused.getMessage());
        }
        db.sql("UPDATE outbox SET next_try = CURRENT_TIMESTAMP + INTERVAL '2' SECOND WHERE id = ?")
            .param(row.id()).update();
        continue;
      }
      db.sql("DELETE FROM outbox WHERE id = ?").param(row.id()).update();
    }
  }

  private void publish(Row row) {
    Message job = Message.of("orders/" + row.orderId() + "/" + row.task(), new Order(row.orderId()))
        .withDedupId(row.id().toString());
    if (row.due() == null) {
      avocet.enqueue(job);
    } else { // the database decides, so an earlier order with this number must not matter
      Schedule due = Schedule.at(row.due().toInstant()).withReuse();
      avocet.schedule("order-" + row.orderId(), job, due);
    }
  }
}
