CREATE TABLE IF NOT EXISTS orders (
  id BIGINT PRIMARY KEY,
  state VARCHAR NOT NULL, -- open, and then closed, or paid and shipped
  payment VARCHAR
);

CREATE TABLE IF NOT EXISTS outbox (
  id UUID PRIMARY KEY,
  order_id BIGINT NOT NULL,
  task VARCHAR NOT NULL,
  due TIMESTAMP WITH TIME ZONE, -- only for a time-out
  next_try TIMESTAMP WITH TIME ZONE DEFAULT CURRENT_TIMESTAMP NOT NULL
);

CREATE INDEX IF NOT EXISTS outbox_next_try ON outbox (next_try);
