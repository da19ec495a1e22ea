package shop;

import avocet.client.WorkerStatus;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.http.HttpStatus;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

/** Takes orders and payments. Each request can be repeated safely. */
@RestController
class OrderController {
  private final Orders orders;
  private final OrderWorker worker;

  OrderController(Orders orders, OrderWorker worker) {
    this.orders = orders;
    this.worker = worker;
  }

  @GetMapping("/orders/{id}")
  Orders.Status show(@PathVariable long id) {
    return orders.find(id).orElseThrow(() -> new ResponseStatusException(HttpStatus.NOT_FOUND));
  }

  @PutMapping("/orders/{id}")
  Orders.Status place(@PathVariable long id) {
    try {
      orders.place(id);
    } catch (DuplicateKeyException repeated) {
      // The first request has placed it.
    }
    return show(id);
  }

  /** Refund a payment after 409, but not after 404: the order may still arrive. */
  @PutMapping("/orders/{id}/payments/{payment}")
  ResponseEntity<Orders.Status> pay(@PathVariable long id, @PathVariable String payment) {
    show(id);
    orders.pay(id, payment);
    Orders.Status status = show(id);
    return new ResponseEntity<>(status,
        payment.equals(status.payment()) ? HttpStatus.OK : HttpStatus.CONFLICT);
  }

  @GetMapping("/health")
  ResponseEntity<WorkerStatus> health() {
    WorkerStatus status = worker.status().orElse(null);
    boolean works = status != null && status.state() == WorkerStatus.State.WORKING;
    return new ResponseEntity<>(status, works ? HttpStatus.OK : HttpStatus.SERVICE_UNAVAILABLE);
  }
}
