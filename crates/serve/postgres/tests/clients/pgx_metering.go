// Prints the steps of metering.py: pgx-metering URL BILL DECLARATION...
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jackc/pgconn"
	"github.com/jackc/pgx/v4"
)

const insert = "INSERT INTO calls VALUES ($1, $2, $3, $4, $5, $6, $7)"

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func event(id string, units int) []any {
	return []any{"acme", "2026-03", id, "search", units, time.Now(), map[string]string{"region": "eu"}}
}

func report(count int64, err error) {
	var refusal *pgconn.PgError
	switch {
	case !errors.As(err, &refusal):
		fmt.Println(must(count, err))
	case refusal.Code == "23505":
		fmt.Println(refusal.Code, refusal.ConstraintName)
	default:
		fmt.Println(refusal.Code)
	}
}

func main() {
	conn := must(pgx.Connect(ctx, os.Args[1]))
	defer conn.Close(ctx)
	for _, declaration := range os.Args[3:] {
		must(conn.Exec(ctx, declaration))
	}
	must(conn.Exec(ctx, "INSERT INTO quotas VALUES ($1, $2, $3)", "acme", "search", 100))
	record := func(sql string, values []any) {
		tag, err := conn.Exec(ctx, sql, values...)
		report(tag.RowsAffected(), err)
	}
	record(insert, event("e1", 70))
	record(insert+" ON CONFLICT DO NOTHING", event("e1", 70))
	record(insert, event("e1", 70))
	record(insert, event("e2", 40))

	// The first batch is a binary COPY, and the second a pipeline with one Sync.
	rows, batch := [][]any{}, &pgx.Batch{}
	for n := 0; n < 10; n++ {
		rows = append(rows, event(fmt.Sprint("a", n), 2))
		batch.Queue(insert, event(fmt.Sprint("b", n), 2)...)
	}
	columns := []string{"customer", "month", "id", "feature", "units", "sent", "tags"}
	report(conn.CopyFrom(ctx, pgx.Identifier{"calls"}, columns, pgx.CopyFromRows(rows)))
	report(int64(batch.Len()), conn.SendBatch(ctx, batch).Close())

	var count, sum, used int64
	var region string
	must(0, conn.QueryRow(ctx, os.Args[2]).Scan(&count, &sum, &region, &used))
	fmt.Println(count, sum, region, used)
}
