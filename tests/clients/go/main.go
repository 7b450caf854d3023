// SPDX-License-Identifier: Apache-2.0
// go-sql-driver/mysql and GORM; see test_languages.py.
package main

import (
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

const timeLayout = "2006-01-02 15:04:05.000000"

type Row struct {
	ID     int64
	Name   *string
	Data   []byte
	Big    *int64  `gorm:"index"`
	Amount *string `gorm:"type:decimal(30,9)"`
	Ratio  *float64
	Seen   *time.Time `gorm:"precision:6"`
}

func (Row) TableName() string { return "t" }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect[T comparable](found, expected T) {
	if found != expected {
		panic(fmt.Sprintf("found %v, expected %v", found, expected))
	}
}

// convert applies f to a value that may be NULL.
func convert[A, B any](value *A, f func(A) B) *B {
	if value == nil {
		return nil
	}
	result := f(*value)
	return &result
}

func parse(text []*string) Row {
	integer := func(s string) int64 { return must(strconv.ParseInt(s, 10, 64)) }
	row := Row{ID: integer(*text[0]), Name: text[1], Big: convert(text[3], integer), Amount: text[4]}
	if text[2] != nil {
		row.Data = must(hex.DecodeString(*text[2]))
	}
	row.Ratio = convert(text[5], func(s string) float64 { return must(strconv.ParseFloat(s, 64)) })
	row.Seen = convert(text[6], func(s string) time.Time { return must(time.Parse(timeLayout, s)) })
	return row
}

func format(row Row) []any {
	var data any
	if row.Data != nil {
		data = hex.EncodeToString(row.Data)
	}
	seen := convert(row.Seen, func(t time.Time) string { return t.Format(timeLayout) })
	return []any{row.ID, row.Name, data, row.Big, row.Amount, row.Ratio, seen}
}

func withDriver(dsn string, rows []Row) (found []Row) {
	db := must(sql.Open("mysql", dsn))
	tx := must(db.Begin())
	insert := must(tx.Prepare("INSERT INTO t VALUES (?, ?, ?, ?, ?, ?, ?)"))
	for _, r := range rows {
		must(insert.Exec(r.ID, r.Name, r.Data, r.Big, r.Amount, r.Ratio, r.Seen))
	}
	check(tx.Commit())

	tx = must(db.Begin())
	expect(must(must(tx.Exec("DELETE FROM t WHERE id > ?", 2)).RowsAffected()), int64(len(rows)-2))
	check(tx.Rollback())

	result := must(db.Query("SELECT * FROM t WHERE id >= ? ORDER BY id LIMIT ?", 1, 100))
	for result.Next() {
		var r Row
		check(result.Scan(&r.ID, &r.Name, &r.Data, &r.Big, &r.Amount, &r.Ratio, &r.Seen))
		found = append(found, r)
	}
	check(result.Err())
	return found
}

func withGorm(dsn string, rows []Row) (found []Row) {
	db := must(gorm.Open(mysql.Open(dsn)))
	check(db.AutoMigrate(&Row{}))
	check(db.Create(&rows).Error)
	check(db.AutoMigrate(&Row{}))
	expect(db.Migrator().HasIndex(&Row{}, "Big"), true)

	// GORM derives the ids of a batch from the first one.
	names := []string{"first", "second"}
	drafts := []Row{{Name: &names[0]}, {Name: &names[1]}}
	check(db.Create(&drafts).Error)
	check(db.Model(&drafts[1]).Update("big", 7).Error)
	var draft Row
	check(db.First(&draft, drafts[1].ID).Error)
	expect(fmt.Sprint(*draft.Name, *draft.Big), "second7")
	check(db.Delete(&drafts).Error)

	// An upsert restores the row.
	check(db.Model(&Row{ID: rows[2].ID}).Update("name", "changed").Error)
	check(db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&rows[2]).Error)

	undo := errors.New("undo")
	expect(db.Transaction(func(tx *gorm.DB) error {
		check(tx.Where("id > ?", 2).Delete(&Row{}).Error)
		return undo
	}), undo)
	check(db.Order("id").Find(&found).Error)
	return found
}

func main() {
	var input [][]*string
	check(json.NewDecoder(os.Stdin).Decode(&input))
	var rows []Row
	for _, text := range input {
		rows = append(rows, parse(text))
	}
	// Without parseTime the driver cannot scan into a time.Time.
	dsn := os.ExpandEnv("$DB_USER:$DB_PASSWORD@tcp($DB_HOST:$DB_PORT)/shop?parseTime=true")
	client := map[string]func(string, []Row) []Row{"driver": withDriver, "gorm": withGorm}[os.Args[1]]
	var output [][]any
	for _, row := range client(dsn, rows) {
		output = append(output, format(row))
	}
	check(json.NewEncoder(os.Stdout).Encode(output))
}
