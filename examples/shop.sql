-- SPDX-License-Identifier: Apache-2.0
CREATE DATABASE shop;

CREATE TABLE shop.orders (id BIGINT, city VARCHAR(40), price DECIMAL(9,2))
DUPLICATE KEY(id) DISTRIBUTED BY HASH(id) BUCKETS 4;

CREATE TABLE shop.cities (city VARCHAR(40), country VARCHAR(40))
UNIQUE KEY(city) DISTRIBUTED BY HASH(city) BUCKETS 2;

INSERT INTO shop.cities VALUES ('Oslo', 'Norway'), ('Pune', 'India');
