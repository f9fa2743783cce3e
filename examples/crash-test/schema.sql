CREATE TABLE account (balance integer NOT NULL);
CREATE TABLE deposits (id text PRIMARY KEY);
INSERT INTO account VALUES (0);
