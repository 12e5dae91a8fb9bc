package plan

import (
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The keys of SET.
const (
	ZoneSetting       = "table.local-time-zone"
	ToleranceSetting  = "errors.tolerance"
	DeadLetterSetting = "errors.deadletterqueue.topic.name"
	IdleSetting       = "table.exec.source.idle-timeout"
	TTLSetting        = "table.exec.state.ttl"
	UpstreamSetting   = "upstream.wait"
	NameSetting       = "pipeline.name"
	ForceSetting      = "rebuild.force"
	LossSetting       = "data.loss.policy" // the session keeps it as an option of the connector
)

var allSettings = []string{
	ZoneSetting, ToleranceSetting, DeadLetterSetting, IdleSetting, TTLSetting, UpstreamSetting, NameSetting, LossSetting, ForceSetting,
	flink.AddressSetting,
}

// SkipMisfits is the remedy for any record that does not fit.
const SkipMisfits = "to skip such records, start with SET '" + ToleranceSetting + "' = 'all';"

// UsualIdleTimeout is the default, except in Flink's scripts.
const UsualIdleTimeout = time.Minute

// Settings is what SET changes.
type Settings struct {
	Zone         *time.Location
	SkipsMisfits bool
	// These are only for continuous queries. IdleTimeout and StateTTL are 0 if they are turned off.
	DeadLetterTopic string
	IdleTimeout     time.Duration
	StateTTL        time.Duration
	IgnoresUpstream bool   // it does not wait for the queries that write its inputs
	ForcesRebuild   bool   // although that gives other results
	Name            string // of the next one

	IgnoresAddresses bool // of Flink's tables
	hasIdleTimeout   bool // the script has set it
}

// Script is what the earlier statements of a script mean for a query.
type Script struct {
	Version      planversion.Version // it must be that of the catalog
	Settings     Settings
	Declarations map[string]*syntax.Declaration // by the topic's exact name
	Views        []*syntax.View                 // a later one hides an earlier one with its name
	FlinkTables  []*flink.Table
	Postgres     *expr.Postgres // nil unless the statement has come through the PostgreSQL port
}

// NewScript returns the state before the first statement.
func NewScript() *Script {
	return &Script{Settings: Settings{Zone: time.UTC, IdleTimeout: UsualIdleTimeout}, Declarations: map[string]*syntax.Declaration{}}
}

// Declare adds to any earlier declaration of the topic, so that each printed remedy can be put before a script as it is.
func (s *Script) Declare(d *syntax.Declaration) {
	if earlier := s.Declarations[d.Table.Text]; earlier != nil {
		d = tables.Amend(earlier, d)
	}
	s.Declarations[d.Table.Text] = d
}

// Set changes a setting.
func (s *Script) Set(o syntax.Option) (err error) {
	defer syntax.Catch(&err)
	switch o.Key {
	case ZoneSetting:
		zone, err := time.LoadLocation(o.Value)
		if err != nil || o.Value == "" || o.Value == "Local" {
			return syntax.Errorf(o.Span, "unknown time zone %s", value.QuoteText(o.Value)).Try("use a name such as 'Europe/Berlin' or 'UTC'")
		}
		s.Settings.Zone = zone
	case ToleranceSetting:
		s.Settings.SkipsMisfits = tables.Choose(o, "none", "all") == "all"
	case DeadLetterSetting:
		s.Settings.DeadLetterTopic = o.Value
	case UpstreamSetting:
		s.Settings.IgnoresUpstream = tables.Choose(o, "true", "false") == "false"
	case ForceSetting:
		s.Settings.ForcesRebuild = tables.Choose(o, "true", "false") == "true"
	case NameSetting:
		s.Settings.Name = o.Value
	case IdleSetting:
		s.Settings.IdleTimeout, s.Settings.hasIdleTimeout = durationOf(o), true
	case flink.AddressSetting:
		s.Settings.IgnoresAddresses = tables.Choose(o, "true", "false") == "false"
	case "auto.offset.reset":
		return syntax.Errorf(o.Span, "a query reads the earliest records unless it is told otherwise").
			Try("remove the setting; to skip the present records in a continuous query, add --from latest")
	case TTLSetting:
		s.Settings.StateTTL = durationOf(o)
	default:
		if flink.IsTuning(o) {
			return nil
		}
		return syntax.Errorf(o.Span, "unknown setting %s", value.QuoteText(o.Key)).
			Try("the settings are %s", strings.Join(allSettings, ", "))
	}
	return nil
}

func durationOf(o syntax.Option) time.Duration {
	d, err := timetext.ParseDuration(o.Value)
	if err != nil || d < 0 {
		panic(syntax.Errorf(o.Span, "invalid duration").Try("write it as in '30 s' or '5 min', or '0' to turn it off"))
	}
	return d
}

// DeclarationOf returns a topic's declaration, or nil.
func (s *Script) DeclarationOf(topic string) *syntax.Declaration { return s.Declarations[topic] }
