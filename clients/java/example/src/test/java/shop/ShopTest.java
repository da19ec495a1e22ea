package shop;

import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.time.Duration;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.transaction.support.TransactionTemplate;

@SpringBootTest(properties = "shop.work-time=0s")
@DirtiesContext
class ShopTest {
  static TestNode node;
  @Autowired Orders orders;
  @Autowired Outbox outbox;
  @Autowired TransactionTemplate transaction;

  @DynamicPropertySource
  static void startNode(DynamicPropertyRegistry properties) throws Exception {
    Awaitility.setDefaultTimeout(Duration.ofMinutes(1));
    node = new TestNode();
    properties.add("avocet.urls", node::url);
  }

  @AfterAll
  static void stopNode() throws Exception {
    node.close();
  }

  @Test
  void unpaidOrderIsClosed() {
    orders.place(1);
    await().until(() -> node.fire("order-1"));
    await().until(() -> state(1).equals("closed"));
    orders.pay(1, "card");
    assertEquals("closed", state(1));
  }

  @Test
  void rollbackLeavesNoTimeOut() throws Exception {
    transaction.executeWithoutResult(status -> {
      orders.place(2);
      status.setRollbackOnly();
    });
    orders.place(3);
    orders.pay(3, "card");
    await().until(() -> state(3).equals("shipped"));
    assertFalse(node.fire("order-2"));
    orders.place(2);
    await().until(() -> node.fire("order-2"));
    await().until(() -> state(2).equals("closed"));
  }

  @Test
  void refusedJobDoesNotStopOthers() {
    transaction.executeWithoutResult(status -> outbox.add(4, "without/worker", null));
    orders.place(4);
    orders.pay(4, "card");
    await().until(() -> state(4).equals("shipped"));
  }

  private String state(long id) {
    return orders.find(id).orElseThrow().state();
  }
}
