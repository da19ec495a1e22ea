package shop;

import avocet.client.AvocetClient;
import avocet.client.Message;
import avocet.client.Outcome;
import avocet.client.Schedule;
import avocet.client.Settlement;
import avocet.client.UnavailableException;
import avocet.client.UnknownOutcomeException;
import java.time.Duration;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.http.HttpStatus;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RestController;

/** Takes orders and payments. Both requests can be repeated safely. */
@RestController
class OrderController {
  private final AvocetClient avocet;
  private final Duration paymentTime;

  OrderController(AvocetClient avocet, @Value("${shop.payment-time}") Duration paymentTime) {
    this.avocet = avocet;
    this.paymentTime = paymentTime;
  }

  @PutMapping("/orders/{id}")
  Outcome place(@PathVariable long id) {
    Message close = Message.of("orders/" + id + "/close", new Order(id));
    return avocet.schedule("order-" + id, close, Schedule.after(paymentTime));
  }

  @PutMapping("/orders/{id}/payments/{payment}")
  ResponseEntity<Settlement> pay(@PathVariable long id, @PathVariable String payment) {
    Message paid = Message.of("orders/" + id + "/paid", new Order(id)).withDedupId(payment);
    Settlement settlement = avocet.settle("order-" + id, paid);
    return ResponseEntity.status(statusOf(settlement)).body(settlement);
  }

  @ExceptionHandler({UnavailableException.class, UnknownOutcomeException.class})
  ResponseEntity<String> unavailable() {
    return ResponseEntity.status(HttpStatus.SERVICE_UNAVAILABLE).body("repeat the request");
  }

  private static HttpStatus statusOf(Settlement settlement) {
    return switch (settlement) {
      case ACCEPTED, DUPLICATE -> HttpStatus.OK;
      case FIRED, CANCELLED, SETTLED -> HttpStatus.CONFLICT; // refund the payment
      case UNKNOWN -> HttpStatus.NOT_FOUND; // do not refund it: the order may still arrive
    };
  }
}
