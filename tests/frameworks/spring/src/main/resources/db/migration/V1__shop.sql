CREATE TABLE orders (id serial, done boolean);
CREATE TABLE archive (LIKE orders);
-- Without a primary key, so that a repeated run shows.
CREATE TABLE reports (scheduled_at timestamptz, archived bigint);
INSERT INTO orders (done) VALUES (true);
