// Package laketest reads Iceberg tables with Gregor's own code, for tests of what surrounds the format. The format itself has
// other judges, in package icebergtest.
package laketest

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Column returns the sorted values of a text column of a table in a directory.
func Column(ctx context.Context, warehouse, name, column string) ([]string, error) {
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
	table, err := iceberg.Find(ctx, catalog, parsed)
	if err != nil {
		return nil, err
	}
	at := table.Schema.Index(column)
	if at < 0 {
		return nil, fmt.Errorf("table %s has no column %s", name, column)
	}
	return liveValues(ctx, table, table.Schema.Columns[at])
}

var deleteColumns = []rows.Column{
	{ID: 2147483546, Name: "file_path", Required: true, Type: rows.Type{Kind: rows.String}},
	{ID: 2147483545, Name: "pos", Required: true, Type: rows.Type{Kind: rows.Long}},
}

func liveValues(ctx context.Context, table *iceberg.Table, column rows.Column) ([]string, error) {
	files, err := table.Files(ctx)
	if err != nil {
		return nil, err
	}
	type position struct {
		path string
		row  int64
	}
	values, deleted := map[position]string{}, map[position]bool{}
	for _, f := range files {
		next := position{path: f.Path}
		if f.Content == iceberg.Data {
			err = scan(ctx, table.Storage, f, []rows.Column{column}, func(row rows.Row) {
				values[next] = string(row[0].ByteArray())
				next.row++
			})
		} else {
			err = scan(ctx, table.Storage, f, deleteColumns, func(row rows.Row) {
				deleted[position{string(row[0].ByteArray()), row[1].Int64()}] = true
			})
		}
		if err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(values, func(p position, _ string) bool { return deleted[p] })
	return slices.Sorted(maps.Values(values)), nil
}

func scan(ctx context.Context, storage iceberg.Storage, f iceberg.File, columns []rows.Column, each func(rows.Row)) error {
	stored, err := storage.Open(ctx, f.Path, f.Bytes)
	if err != nil {
		return err
	}
	defer stored.Close()
	file, err := rows.OpenFile(stored, f.Bytes)
	if err != nil {
		return err
	}
	return file.Scan(&rows.Schema{Columns: columns}, func(row rows.Row) error {
		each(row)
		return nil
	})
}

// Remedy returns the last setting in the message of a stop whose option begins with a prefix, or empty strings.
func Remedy(message, prefix string) (option, value string) {
	for _, match := range regexp.MustCompile(`set (`+regexp.QuoteMeta(prefix)+`[\w.-]*)=([\w.,]*\w)`).FindAllStringSubmatch(message, -1) {
		option, value = match[1], match[2]
	}
	return option, value
}
