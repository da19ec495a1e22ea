package shop;

import java.time.Duration;
import java.time.OffsetDateTime;
import java.util.Optional;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** The database decides: only the first of an order's payments and its time-out finds it open. */
@Service
class Orders {
  record Status(String state, String payment) {}

  private final JdbcClient db;
  private final Outbox outbox;
  private final Duration paymentTime;

  Orders(JdbcClient db, Outbox outbox, @Value("${shop.payment-time}") Duration paymentTime) {
    this.db = db;
    this.outbox = outbox;
    this.paymentTime = paymentTime;
  }

  /** Throws DuplicateKeyException if the order exists. */
  @Transactional
  void place(long id) {
    db.sql("INSERT INTO orders (id, state) VALUES (?, 'open')").param(id).update();
    outbox.add(id, "close", OffsetDateTime.now().plus(paymentTime));
  }

  @Transactional
  void pay(long id, String payment) {
    if (change(id, "open", "paid")) {
      db.sql("UPDATE orders SET payment = ? WHERE id = ?").params(payment, id).update();
      outbox.add(id, "ship", null);
    }
  }

  /** Returns false if the order has another state, so a job that runs twice does no harm. */
  boolean change(long id, String from, String to) {
    return db.sql("UPDATE orders SET state = ? WHERE id = ? AND state = ?")
        .params(to, id, from).update() == 1;
  }

  Optional<Status> find(long id) {
    return db.sql("SELECT state, payment FROM orders WHERE id = ?")
        .param(id).query(Status.class).optional();
  }
}
