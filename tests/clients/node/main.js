// SPDX-License-Identifier: Apache-2.0
// mysql2, Knex and Sequelize; see test_languages.py.
import assert from "node:assert/strict";
import { json } from "node:stream/consumers";

const { DB_HOST: host, DB_PORT: port, DB_USER: user, DB_PASSWORD: password } = process.env;
// JavaScript's Number and Date cannot hold every BIGINT and DATETIME(6), whatever the server.
const exact = { supportBigNumbers: true, dateStrings: true };
const connection = { host, port, user, password, database: "shop", ...exact };
const undo = new Error("undo");

async function mysql2(rows) {
  const db = await (await import("mysql2/promise")).createConnection(connection);
  await db.beginTransaction();
  for (const row of rows) {
    await db.execute("INSERT INTO t VALUES (?, ?, ?, ?, ?, ?, ?)", Object.values(row));
  }
  await db.commit();

  await db.beginTransaction();
  const [deleted] = await db.execute("DELETE FROM t WHERE id > ?", [2]);
  assert.equal(deleted.affectedRows, rows.length - 2);
  await db.rollback();

  const [binary] = await db.execute("SELECT * FROM t WHERE id >= ? ORDER BY id LIMIT ?", [1, 100]);
  await db.end();
  return binary;
}

async function knex(rows) {
  const db = (await import("knex")).default({ client: "mysql2", connection });
  assert.equal(await db.schema.hasTable("t"), false);
  await db.schema.createTable("t", (table) => {
    table.increments("id");
    table.text("name");
    table.binary("data");
    table.bigInteger("big").index();
    table.decimal("amount", 30, 9);
    table.double("ratio");
  });
  await db.schema.alterTable("t", (table) => table.datetime("seen", { precision: 6 }));
  assert.equal(await db.schema.hasColumn("t", "seen"), true);
  assert.equal((await db("t").columnInfo()).big.type, "bigint");
  await db.transaction((trx) => trx("t").insert(rows));

  const [id] = await db("t").insert({ name: "draft" });
  assert.equal(await db("t").where({ id }).update({ big: 7 }), 1);
  assert.deepEqual(await db("t").where({ id }).first("name", "big"), { name: "draft", big: 7 });
  assert.equal(await db("t").where({ id }).delete(), 1);

  // An upsert restores the row.
  await db("t").where({ id: rows[2].id }).update({ name: "changed" });
  await db("t").insert(rows[2]).onConflict("id").merge();

  const deletion = db.transaction(async (trx) => {
    await trx("t").where("id", ">", 2).delete();
    throw undo;
  });
  await assert.rejects(deletion, undo);
  const found = await db("t").orderBy("id");
  await db.destroy();
  return found;
}

async function sequelize(rows) {
  const { Sequelize, DataTypes, Op } = await import("sequelize");
  const db = new Sequelize("shop", user, password, { dialect: "mysql", host, port, logging: false });
  const columns = {
    name: DataTypes.TEXT,
    data: DataTypes.BLOB,
    big: DataTypes.BIGINT,
    amount: DataTypes.DECIMAL(30, 9),
    ratio: DataTypes.DOUBLE,
    seen: DataTypes.DATE(6),
  };
  const Row = db.define("Row", columns, { tableName: "t", indexes: [{ fields: ["big"] }] });
  await db.sync();
  const dated = rows.map((row) => ({ ...row, seen: row.seen && new Date(row.seen + "Z") }));
  await db.transaction((transaction) => Row.bulkCreate(dated, { transaction }));
  await db.sync();
  assert.equal((await db.getQueryInterface().describeTable("t")).id.primaryKey, true);

  const draft = await Row.create({ name: "draft" });
  await draft.update({ big: 7 });
  const { name, big } = await Row.findByPk(draft.id);
  assert.deepEqual([name, big], ["draft", 7]);
  await draft.destroy();

  const deletion = db.transaction(async (transaction) => {
    await Row.destroy({ where: { id: { [Op.gt]: 2 } }, transaction });
    throw undo;
  });
  await assert.rejects(deletion, undo);
  const found = await Row.findAll({ order: ["id"], raw: true });
  await db.close();
  return found.map((row) => ({ ...row, seen: row.seen?.toISOString().slice(0, -1) }));
}

const rows = (await json(process.stdin)).map(([id, name, data, big, amount, ratio, seen]) => ({
  id: Number(id),
  name,
  data: data === null ? null : Buffer.from(data, "hex"),
  big,
  amount,
  ratio: ratio && Number(ratio),
  seen,
}));
const found = await { mysql2, knex, sequelize }[process.argv[2]](rows);
const format = (r) => [r.id, r.name, r.data?.toString("hex"), r.big, r.amount, r.ratio, r.seen];
console.log(JSON.stringify(found.map(format)));
