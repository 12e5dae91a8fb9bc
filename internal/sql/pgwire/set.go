package pgwire

// This file has the ways in which a client changes and reads its settings.

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func (s *session) takeStartupSettings() error {
	s.settings = settings{zone: time.UTC}.with("session_authorization", s.User, false).
		with("server_version", "15.0 (Gregor "+s.server.version+")", false)
	given := optionsOf(s.Parameters["options"])
	maps.Copy(given, s.Parameters)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if name == "user" || name == "database" || name == "options" || strings.HasPrefix(name, "_pq_.") {
			continue
		}
		if _, err := s.set(name, given[name], false); err != nil {
			return err
		}
	}
	s.initial, s.transaction = s.settings, nil
	return nil
}

// optionsOf parses a command line such as "-c TimeZone=UTC --search_path=a,\ b".
func optionsOf(line string) map[string]string {
	const space = "\x00" // no text of the protocol has it
	all := map[string]string{}
	for _, word := range strings.Fields(strings.NewReplacer(`\\`, `\`, `\ `, space).Replace(line)) {
		if word = strings.TrimPrefix(strings.TrimPrefix(word, "--"), "-c"); word != "" {
			name, text, _ := strings.Cut(strings.ReplaceAll(word, space, " "), "=")
			all[strings.ReplaceAll(name, "-", "_")] = text
		}
	}
	return all
}

func findSetting(name string) (*setting, error) {
	if known := knownSettings[strings.ToLower(name)]; known != nil {
		return known, nil
	}
	return nil, failf(syntax.UndefinedObject, "unrecognized configuration parameter %q", name).Try("SHOW ALL lists those that Gregor has")
}

// set returns the value as SHOW gives it.
func (s *session) set(name, text string, isLocal bool) (string, error) {
	const maxBytes = 1000
	known, err := findSetting(name)
	if err != nil {
		return "", err
	} else if known.accept == nil {
		return "", failf(syntax.CantChangeRuntimeParam, "parameter %q cannot be changed", known.name)
	} else if len(text) > maxBytes {
		return "", failf(syntax.ProgramLimitExceeded, "the value of %q has more than %d bytes", known.name, maxBytes)
	}
	accepted := known.accept(text)
	if accepted == "" && known.allowed != "" {
		return "", failf(syntax.InvalidParameterValue, "invalid value for parameter %q: %q", known.name, text).Try("%s", known.allowed)
	}
	if known.name == isolationSetting {
		return accepted, s.begin().setIsolation(accepted)
	}
	s.settings = s.settings.with(strings.ToLower(known.name), accepted, isLocal)
	return accepted, nil
}

func (s *session) get(name string) (string, error) {
	known, err := findSetting(name)
	if err != nil {
		return "", err
	} else if known.name == isolationSetting {
		return s.transaction.isolation, nil
	}
	return s.settings.get(strings.ToLower(name)), nil
}

func (s *session) restore(name string, isLocal bool) error {
	known, err := findSetting(name)
	switch {
	case err != nil || known.name == "session_authorization":
	case known.name == isolationSetting:
		err = s.transaction.setIsolation(s.settings.get(defaultIsolationSetting))
	default:
		_, err = s.set(name, s.initial.get(strings.ToLower(name)), isLocal)
	}
	return err
}

func (s *session) reportSettings() {
	for _, name := range settingNames {
		known := knownSettings[name]
		if !known.isReported {
			continue
		}
		if text, isKnown := s.reported[name]; !isKnown || text != s.settings.get(name) {
			s.reported[name] = s.settings.get(name)
			s.send(&pgproto3.ParameterStatus{Name: known.name, Value: printable(s.reported[name])})
		}
	}
}

// settingName also takes one in single quotes, as the remedies of Gregor's errors have it. isPhrase means that no = follows.
func (p *parser) settingName() (name string, isPhrase bool) {
	switch {
	case p.accept("time", "zone"):
		return "timezone", true
	case p.accept("transaction", "isolation", "level"):
		return isolationSetting, true
	case p.accept("session", "authorization"):
		return "session_authorization", true
	case p.accept("names"):
		return "client_encoding", true
	case p.accept("schema"):
		return "search_path", true
	case p.accept("role"):
		return "role", true
	case p.next().Kind == pglex.Text:
		return p.take().Text, false
	}
	for name = p.name(); p.accept("."); {
		name += "." + p.name()
	}
	return name, false
}

func (p *parser) setCommand() *statement {
	s, isLocal := p.session, p.accept("local")
	if p.accept("session", "characteristics", "as", "transaction") {
		return p.setModes(defaultIsolationSetting)
	} else if !p.sees("session", "authorization") {
		p.accept("session")
	}
	if p.accept("transaction") {
		return p.setModes(isolationSetting)
	}
	name, isPhrase := p.settingName()
	if !p.accept("=") && !p.accept("to") && !isPhrase {
		p.unexpected()
	}
	if p.accept("default") || name == "timezone" && p.accept("local") {
		return command("SET", func() error { return s.restore(name, isLocal) })
	}
	text := p.settingValue(name == "search_path")
	return command("SET", func() error {
		_, err := s.set(name, text, isLocal)
		return err
	})
}

func (p *parser) setModes(name string) *statement {
	s, isolation := p.session, p.modes()
	return command("SET", func() (err error) {
		if isolation != "" {
			_, err = s.set(name, isolation, false)
		}
		return err
	})
}

// settingValue parses a list. With hasNames, each item is a name, which may need quotes.
func (p *parser) settingValue(hasNames bool) string {
	var items []string
	for isFirst := true; isFirst || p.accept(","); isFirst = false {
		sign := ""
		if p.sees("-") || p.sees("+") {
			sign = p.take().Text
		}
		if kind := p.next().Kind; kind == pglex.Symbol || kind == pglex.Parameter {
			p.unexpected()
		}
		item := sign + p.take().Text
		if hasNames && item != strings.ToLower(value.QuoteName(item)) {
			item = `"` + strings.ReplaceAll(item, `"`, `""`) + `"`
		}
		items = append(items, item)
	}
	return strings.Join(items, ", ")
}

func (p *parser) reset() *statement {
	s := p.session
	if p.accept("all") {
		return command("RESET", func() error { s.settings = s.initial; return nil })
	} else if p.sees("query") {
		panic(failf(syntax.ReadOnlyTransaction, "cannot execute RESET QUERY, because this port only reads; gregor sql changes queries"))
	}
	name, _ := p.settingName()
	return command("RESET", func() error { return s.restore(name, false) })
}

func (p *parser) show() *statement {
	s := p.session
	switch {
	case p.accept("tables"):
		return s.listing([]string{"name"}, func(ctx context.Context) ([]string, error) { return (*sessionCatalog)(s).Topics(ctx) })
	case p.accept("all"):
		return s.listing([]string{"name", "setting", "description"}, func(context.Context) (cells []string, _ error) {
			for _, name := range settingNames {
				text, _ := s.get(name) // it is known
				cells = append(cells, knownSettings[name].name, text, "")
			}
			return cells, nil
		})
	}
	name, _ := p.settingName()
	known, err := findSetting(name)
	if err != nil {
		panic(err)
	}
	return s.listing([]string{known.name}, func(context.Context) ([]string, error) {
		text, err := s.get(name)
		return []string{text}, err
	})
}

// listing returns a SHOW. list returns the cells of one row after the other.
func (s *session) listing(header []string, list func(context.Context) ([]string, error)) *statement {
	columns := textColumns(header...)
	return &statement{columns: columns, tag: "SHOW", open: func(ctx context.Context, _ []value.Value) (*result, error) {
		cells, err := list(ctx)
		if err != nil {
			return nil, err
		}
		values := make([]value.Value, len(cells))
		for i, text := range cells {
			values[i] = value.NewString(text)
		}
		return resultOf(columns, slices.Collect(slices.Chunk(values, len(columns))), s.server.Memory)
	}}
}

func textColumns(names ...string) (columns []pgvalue.Column) {
	for _, name := range names {
		columns = append(columns, pgvalue.ColumnOf(value.Field{Name: name, Type: value.Of(value.String)}))
	}
	return columns
}
