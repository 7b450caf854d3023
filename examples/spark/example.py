# SPDX-License-Identifier: Apache-2.0
"""Writes 1,000 rows to shop.orders with two-phase commit, then joins them with shop.cities.

The argument is the HTTP address of a coordinator. See docs/guide/engines.md."""

import sys

from pyspark.sql import SparkSession

spark = SparkSession.builder.config("spark.ui.enabled", False).getOrCreate()
login = {"doris.fenodes": sys.argv[1], "doris.user": "root", "doris.password": ""}

orders = spark.range(2000, 3000).selectExpr("id", "'Pune' city", "1.25 price")
(
    orders.write.format("doris")
    .options(**login)
    .option("doris.table.identifier", "shop.orders")
    .option("doris.sink.enable-2pc", True)
    .option("doris.sink.properties.format", "json")
    .save(mode="append")
)

for table in ("orders", "cities"):
    reader = spark.read.format("doris").options(**login)
    reader.option("doris.table.identifier", f"shop.{table}").load().createTempView(table)
spark.sql("SELECT country, sum(price) FROM orders JOIN cities USING (city) GROUP BY 1").show()
