// Package laketest reads Iceberg tables with Gregor's own code, for tests of what surrounds the format. The format itself has
// other judges, in package icebergtest.
package laketest

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Column returns the sorted values of a text column of a table in a directory. It ignores delete files.
func Column(ctx context.Context, warehouse, name, column string) (values []string, _ error) {
	h := host.Host{Logger: slog.New(slog.DiscardHandler), Files: kit.Files{Dir: "/"}}
	catalog, err := iceberg.Connect(ctx, h, connect.Config{"iceberg.catalog.warehouse": warehouse})
	if err != nil {
		return nil, err
	}
	defer catalog.Close()
	parsed, err := iceberg.ParseName(name)
	if err != nil {
		return nil, err
	}
	table, err := catalog.Load(ctx, parsed)
	if err != nil {
		return nil, err
	}
	at := table.Schema.Index(column)
	if at < 0 {
		return nil, fmt.Errorf("table %s has no column %s", name, column)
	}
	files, err := table.Files(ctx)
	for _, f := range files {
		if err == nil && f.Content == iceberg.Data {
			values, err = appendValues(ctx, values, table.Storage, f, table.Schema.Columns[at])
		}
	}
	slices.Sort(values)
	return values, err
}

func appendValues(ctx context.Context, values []string, storage iceberg.Storage, f iceberg.File, column rows.Column) ([]string, error) {
	stored, err := storage.Open(ctx, f.Path, f.Bytes)
	if err != nil {
		return nil, err
	}
	defer stored.Close()
	file, err := rows.OpenFile(stored, f.Bytes)
	if err != nil {
		return nil, err
	}
	err = file.Scan(&rows.Schema{Columns: []rows.Column{column}}, func(row rows.Row) error {
		values = append(values, string(row[0].ByteArray()))
		return nil
	})
	return values, err
}

// Remedy returns the last setting in the message of a stop whose option begins with a prefix, or empty strings.
func Remedy(message, prefix string) (option, value string) {
	for _, match := range regexp.MustCompile(`set (`+regexp.QuoteMeta(prefix)+`[\w.-]*)=([\w.,]*\w)`).FindAllStringSubmatch(message, -1) {
		option, value = match[1], match[2]
	}
	return option, value
}
