-- The tables of orders_postgresql.py. The database decides whether an order is paid or closed.
CREATE TABLE orders (
    id bigint PRIMARY KEY,
    state text NOT NULL DEFAULT 'open' CHECK (state IN ('open', 'paid', 'closed')),
    payment text
);

CREATE TABLE outbox (order_id bigint PRIMARY KEY, due_at timestamptz NOT NULL);

-- A time-out calls this. It does nothing to an order that is paid, closed or was rolled back.
-- The lock waits for the transaction that places the order, should that outlast the time-out.
CREATE FUNCTION close_order(order_id bigint) RETURNS void LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(order_id);
    UPDATE orders SET state = 'closed' WHERE id = order_id AND state = 'open';
$$;
