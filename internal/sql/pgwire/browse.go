package pgwire

// This file connects a session to the catalog.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/pgwire/catalog"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func (s *session) catalogQuery(tokens []pglex.Token, types []pgvalue.OID) *statement {
	prepared, err := catalog.Prepare(tokens, types)
	if err != nil {
		return &statement{describe: func(context.Context) error { return err },
			open: func(context.Context, []value.Value) (*result, error) { return nil, err }}
	}
	open := func(ctx context.Context, values []value.Value) (*result, error) {
		rows, err := prepared.Run(ctx, (*sessionCatalog)(s), values)
		if err != nil {
			return nil, err
		}
		return resultOf(prepared.Columns, rows, s.server.Memory)
	}
	return &statement{parameters: prepared.Parameters, columns: prepared.Columns, tag: "SELECT", open: open, bytes: int64(prepared.Size())}
}

// sessionCatalog implements catalog.Session.
type sessionCatalog session

func (c *sessionCatalog) Identity() (user string, processID uint32) { return c.User, c.ProcessID }

func (c *sessionCatalog) Clock() (began time.Time, zone *time.Location) {
	return c.transaction.began, c.settings.zone
}

func (c *sessionCatalog) SearchesPublic() bool { return c.settings.searchesPublic() }

func (c *sessionCatalog) SettingNames() (names []string) {
	for _, name := range settingNames {
		names = append(names, knownSettings[name].name)
	}
	return names
}

func (c *sessionCatalog) Setting(name string) (string, error) { return (*session)(c).get(name) }

func (c *sessionCatalog) Set(name, text string, isLocal bool) (string, error) {
	return (*session)(c).set(name, text, isLocal)
}

func (c *sessionCatalog) Warn(text string) { (*session)(c).notify("WARNING", "01000", text) }

func (c *sessionCatalog) Topics(ctx context.Context) ([]string, error) {
	cluster, err := c.Reader.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	return sql.Topics(ctx, cluster)
}

func (c *sessionCatalog) Columns(ctx context.Context, topic string) ([]pgvalue.Column, error) {
	j, err := (*session)(c).newJob(ctx, nil, nil)
	if err != nil {
		return nil, err
	}
	j.Options.Warn, j.Options.Note = func(string) {}, nil // a query of the topic gives them
	q, err := j.bind(ctx, `SELECT *, `+tables.TimestampColumn+` FROM public."`+strings.ReplaceAll(topic, `"`, `""`)+`"`, 0)
	if err != nil {
		return nil, err
	}
	columns := columnsOf(q.Columns)
	if slices.IndexFunc(columns, func(c pgvalue.Column) bool { return c.Name == tables.TimestampColumn }) < len(columns)-1 {
		return columns[:len(columns)-1], nil // a field has taken the name
	}
	return columns, nil
}
