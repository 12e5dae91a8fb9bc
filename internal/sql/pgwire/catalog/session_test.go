package catalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// session implements Session in memory.
type session struct {
	topics   map[string][]pgvalue.Column // nil for one that cannot be read
	settings map[string]string
	sampling func() // runs during each sample

	lists    int
	sampled  []string
	warnings []string
}

func newSession() *session {
	of := func(name string, oid pgvalue.OID) pgvalue.Column {
		return pgvalue.Column{Name: name, OID: oid, Modifier: -1}
	}
	return &session{
		settings: map[string]string{"search_path": `"$user", public`, "server_version": "15.0", "application_name": ""},
		sampling: func() {},
		topics: map[string][]pgvalue.Column{
			"orders": {of("id", pgtype.Int8OID), {Name: "total", OID: pgtype.NumericOID, Modifier: 10<<16 | 2 + 4},
				of("tags", pgtype.TextArrayOID), of("Paid", pgtype.BoolOID), of("_timestamp", pgtype.TimestamptzOID)},
			"Page-Views": {of("url", pgtype.TextOID)},
			"pg_class":   {of("n", pgtype.Float8OID)},
		}}
}

func (s *session) withTopics(count int) *session {
	for i := range count {
		s.topics[fmt.Sprint("topic", i)] = s.topics["orders"]
	}
	return s
}

func (s *session) Identity() (string, uint32)         { return "ann", 7 }
func (s *session) Clock() (time.Time, *time.Location) { return time.Unix(0, 0), time.UTC }
func (s *session) SearchesPublic() bool               { return strings.Contains(s.settings["search_path"], "public") }
func (s *session) SettingNames() []string             { return slices.Sorted(maps.Keys(s.settings)) }
func (s *session) Warn(text string)                   { s.warnings = append(s.warnings, text) }

func (s *session) Setting(name string) (string, error) {
	if text, isKnown := s.settings[name]; isKnown {
		return text, nil
	}
	return "", failf(syntax.UndefinedObject, "unrecognized configuration parameter %q", name)
}

func (s *session) Set(name, text string, _ bool) (string, error) {
	s.settings[name] = text
	return text, nil
}

func (s *session) Topics(context.Context) ([]string, error) {
	s.lists++
	return slices.Collect(maps.Keys(s.topics)), nil
}

func (s *session) Columns(_ context.Context, topic string) ([]pgvalue.Column, error) {
	s.sampling()
	if s.sampled = append(s.sampled, topic); s.topics[topic] == nil {
		return nil, errors.New("permission denied")
	}
	return s.topics[topic], nil
}

func tokensOf(text string) []pglex.Token {
	tokens, _ := pglex.All(text)
	return tokens
}

// answer returns a line with the columns and one for each row, or the code of an error.
func (s *session) answer(ctx context.Context, text string, parameters ...value.Value) (string, error) {
	st, err := Prepare(tokensOf(text), make([]pgvalue.OID, len(parameters)))
	var rows [][]value.Value
	if err == nil {
		rows, err = st.Run(ctx, s, parameters)
	}
	if mistake, isMistake := errors.AsType[*syntax.Error](err); isMistake {
		return mistake.Code, err
	} else if err != nil {
		return err.Error(), err
	}
	lines := make([][]string, 1+len(rows))
	for i, c := range st.Columns {
		lines[0] = append(lines[0], c.Name+":"+string(kindOf(c.OID)))
		for n, row := range rows {
			cell := "NULL"
			if !row[i].IsNull() {
				cell = string(pgvalue.AppendText(nil, row[i], c.Type, time.UTC))
			}
			lines[n+1] = append(lines[n+1], cell)
		}
	}
	var texts []string
	for _, cells := range lines {
		texts = append(texts, strings.Join(cells, "|"))
	}
	return strings.Join(texts, "\n"), nil
}
