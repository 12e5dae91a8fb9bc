package sql

// A continuous query is a connector, so these statements are requests to Kafka Connect's REST API. The session binds a new query
// first, with the user's own login and masks, which also gives its mistakes their positions.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Queries says how a session manages continuous queries.
type Queries struct {
	// Connect sends a request to the REST API, and decodes the response into its last argument unless that is nil.
	Connect func(ctx context.Context, method, path string, body, into any) error
	// Name is that of a new query, if the script sets none. By default, a query is named after its output.
	Name string
	// Replaces lets a statement replace the query with its name, as OR REPLACE does.
	Replaces bool
	// From is continuous.Earliest, continuous.Latest, or empty to keep what a replaced query has.
	From string
	// Notice tells the user what has been done.
	Notice func(string)
	// OnRebuild shows the progress of a rebuild, and gets nil at its end. If it is nil, statements do not wait for their rebuilds.
	OnRebuild func(*host.RebuildStatus)
	// Observer finds out how far queries have come, if the session's own client may not. It may be nil.
	Observer *tables.Cluster
}

// EnableQueries lets the session run the statements of continuous queries.
func (s *Session) EnableQueries(q Queries) {
	s.queries = &q
	s.Cluster.Expected = func(ctx context.Context, topic string) *tables.Table {
		all, _ := s.storedQueries(ctx) // the topic then has no columns, and its error says how to declare them
		return continuous.Expected(configsOf(all), topic)
	}
	s.Cluster.ViewColumns = func(ctx context.Context, topic string) (present, dropped []string) {
		return continuous.ViewColumns(configsOf(s.listBriefly(ctx)), topic)
	}
}

func configsOf(all map[string]storedQuery) (configs []map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		configs = append(configs, all[name].Info.Config)
	}
	return configs
}

func (s *Session) runContinuous(ctx context.Context, statement syntax.Statement, out scan.Output) error {
	if explain, isExplain := statement.(*syntax.Explain); isExplain {
		p, err := continuous.Bind(ctx, explain.Statement.(*syntax.Create), s.Script, s.Cluster)
		if err != nil {
			return err
		}
		return writeSteps(out, p.Steps())
	}
	if s.queries == nil {
		return syntax.Errorf(statement.At(), "continuous queries cannot be managed here").Try(`use "gregor sql"`)
	}
	switch statement := statement.(type) {
	case *syntax.Create:
		return s.create(ctx, statement, s.nameOf(statement))
	case *syntax.StatementSet:
		return s.createAll(ctx, statement)
	case *syntax.Control:
		return s.control(ctx, statement, out)
	}
	return s.showQueries(ctx, out)
}

// nameOf returns that of the query which a statement is about to start.
func (s *Session) nameOf(c *syntax.Create) string {
	return cmp.Or(s.Script.Settings.Name, s.queries.Name, c.Output.Text)
}

func queryPath(name string) string { return "/connectors/" + url.PathEscape(name) }

// check binds a statement, and returns the errors that only the session can find.
func (s *Session) check(ctx context.Context, c *syntax.Create, name string, all map[string]storedQuery) (*continuous.Plan, error) {
	earlier, exists := all[name]
	if exists && !c.Replaces && !s.queries.Replaces {
		return nil, syntax.Errorf(c.Output.Span, "a query or connector named %s exists already", name).
			Try("to replace it, add --replace; for another query, add --name, or start with SET '%s' = 'name';", plan.NameSetting)
	}
	p, err := s.bindContinuous(ctx, c, earlier)
	if err == nil && ownSink(c, p) != nil {
		err = s.checkAddresses(ctx, p.Output.Sink)
	}
	if err != nil {
		return nil, err
	}
	return p, cmp.Or(checkMasks(p), s.checkLetters(p, all))
}

func (s *Session) create(ctx context.Context, c *syntax.Create, name string) error {
	all, err := s.storedConnectors(ctx)
	if err != nil {
		return err
	}
	p, err := s.check(ctx, c, name, all)
	if err != nil {
		return err
	}
	earlier, exists := all[name]
	config := s.configOf(c, p, earlier)
	var stored connectorInfo
	cautions := p.Cautions()
	if exists {
		err = s.queries.Connect(ctx, http.MethodPut, queryPath(name)+"/config", config, &stored)
	} else {
		cautions = slices.Concat(cautions, s.existingRowsCautions(ctx, p), startCautions(p, s.queries.From))
		err = s.queries.Connect(ctx, http.MethodPost, "/connectors", map[string]any{"name": name, "config": config}, &stored)
	}
	if err != nil {
		return withoutFrame(err)
	}
	s.Script.Settings.Name = ""
	_, _ = s.Cluster.Admin().FreshTopics(ctx, p.Output.Topic) // for the next statement: the client may remember that it was missing
	if host.IsRebuilding(stored.Config) {
		return s.awaitRebuild(ctx, name, earlier, stored.Config, p.Output.IsUpdating)
	}
	if outdated := outdatedPlan(ctx, stored.Config); exists && outdated != nil && outdated.Version.IsClosed() {
		for _, warning := range outdated.FaultWarnings(name) {
			s.Options.Warn(warning)
		}
		s.queries.Notice(fmt.Sprintf("the query %s has plan version %v, so it keeps its columns, offsets and state", name, outdated.Version))
		return nil
	}
	for _, warning := range p.Warnings {
		s.Options.Warn(warning)
	}
	for _, caution := range append(cautions, s.retentionCautions(ctx, p)...) {
		s.queries.Notice(caution)
	}
	if exists {
		s.queries.Notice(replacedNotice(name, earlier, stored) + schemaNotice(p, stored.Config))
		return nil
	}
	remarks := s.backlog(ctx, p) + schemaNotice(p, stored.Config) + latenessNotice(ctx, stored.Config)
	s.queries.Notice(fmt.Sprintf("started the query %s, which writes to %s%s", name, p.Output.Topic, remarks))
	return nil
}

// latenessNotice says how long results wait for event time.
func latenessNotice(ctx context.Context, config map[string]string) (text string) {
	p, err := continuous.Load(ctx, config)
	if err != nil || !p.WaitsForTime() || p.FollowsClock() {
		return ""
	}
	if p.InheritedLateness > 0 {
		text = fmt.Sprintf("; it allows %v of lateness, because another query writes its input out of order", p.Lateness)
	}
	subject := "each result"
	if p.FinalRemedy() != "" {
		subject = "later records correct a window's results, and the first one"
	}
	if text += "; " + subject + " waits until event time has passed it"; p.Lateness > 0 {
		text += fmt.Sprint(" by ", p.Lateness)
	}
	if idle := p.Settings.IdleTimeout; idle > 0 {
		return text + fmt.Sprintf(", and after %v without records, event time advances with the clock", idle)
	}
	return text + ", which takes a later record"
}

// schemaNotice says that a copy does not have its input's schema, unless the statement has asked for that.
func schemaNotice(p *continuous.Plan, config map[string]string) string {
	format := config[continuous.FormatOption]
	if !p.Output.IsCopy || p.Output.Format != "" || slices.Contains([]string{continuous.AsInput, continuous.JSON}, format) {
		return ""
	}
	return fmt.Sprintf("; %s keeps the schema that its subject has, so * has only the known columns, and a new field stops the query",
		p.Output.Topic)
}

// bindContinuous binds a statement as the workers will. A replacement keeps the stored columns and version, unless that is outdated and
// the query has no state.
func (s *Session) bindContinuous(ctx context.Context, c *syntax.Create, earlier storedQuery) (*continuous.Plan, error) {
	config, script := host.ServingGeneration(earlier.Info.Config), *s.Script
	if stored := outdatedPlan(ctx, config); stored != nil {
		switch hasState := s.surelyHasState(ctx, earlier); {
		case hasState && !stored.Version.IsClosed():
			script.Version = stored.Version
			if p, err := continuous.Bind(ctx, c, &script, withFrozen(s.Cluster, config, script.Version)); err == nil {
				return p, nil
			}
		case hasState && continuous.Revived(ctx, config, s.scriptOf(c, stored)) != nil:
			return stored, nil // the newest version might reject the statement, but the workers leave it as it is
		}
		config, script = nil, *s.Script
	}
	return continuous.Bind(ctx, c, &script, withFrozen(s.Cluster, config, script.Version))
}

// outdatedPlan returns nil unless a configuration is that of a query with an outdated version. The workers report one that is unreadable.
func outdatedPlan(ctx context.Context, config map[string]string) *continuous.Plan {
	if p, err := continuous.Load(ctx, config); err == nil && p.Version.IsOutdated() {
		return p
	}
	return nil
}

// surelyHasState is false if a query is idle, and the user may not see its offsets.
func (s *Session) surelyHasState(ctx context.Context, q storedQuery) bool {
	if !slices.Contains([]string{"stopped", "paused", "failed"}, q.state()) {
		return true
	}
	hasOffsets, err := continuous.HasOffsets(ctx, s.Cluster, q.Info.Config)
	return err == nil && hasOffsets
}

// configOf returns the configuration of a query. A replacement keeps the options that the script does not set.
func (s *Session) configOf(c *syntax.Create, p *continuous.Plan, earlier storedQuery) map[string]string {
	config := map[string]string{"connector.class": wire.QueryClass}
	if earlier.Status.IsQuery {
		maps.Copy(config, earlier.Info.Config)
		config[continuous.ResampleOption] = "true"
	}
	config[wire.QueryOption] = s.scriptOf(c, p)
	if s.queries.From != "" {
		config[continuous.FromOption] = s.queries.From
	}
	if s.lossPolicy != "" {
		config[continuous.LossOption] = s.lossPolicy
	}
	return s.withConsent(config)
}

func replacedNotice(name string, earlier storedQuery, stored connectorInfo) string {
	text := "replaced the query " + name + ", which keeps its offsets and state"
	if stored.Config[wire.QueryApplicationOption] != host.ServingGeneration(earlier.Info.Config)[wire.QueryApplicationOption] {
		text = "replaced the query " + name + ", which starts over"
	}
	if state := earlier.state(); state == "paused" || state == "stopped" {
		text += "; it is " + state + " until you run RESUME QUERY " + tables.QuoteTopic(name) + ";"
	}
	return text
}

// withoutFrame removes the lines that Kafka Connect's format puts around the errors of a configuration.
func withoutFrame(err error) error {
	lines := strings.Split(err.Error(), "\n")
	if len(lines) < 3 || !strings.HasPrefix(lines[0], "Connector configuration is invalid") {
		return err
	}
	return errors.New(strings.Join(lines[1:len(lines)-1], "\n"))
}

// frozenCatalog gives the columns that a replacement will have.
type frozenCatalog struct {
	*tables.Cluster
	frozen  tables.Frozen
	version planversion.Version
}

func withFrozen(cluster *tables.Cluster, config map[string]string, version planversion.Version) frozenCatalog {
	frozen, _ := tables.Thaw(config[wire.QueryTablesOption], version) // the worker reports that
	return frozenCatalog{cluster, frozen, version}
}

func (c frozenCatalog) Table(ctx context.Context, name syntax.Name) (*tables.Table, error) {
	sampled, err := c.Cluster.Table(ctx, name)
	if err != nil {
		return nil, err
	}
	t := c.frozen.Find(name)
	if sampled.Version = c.version; t == nil {
		return sampled, nil
	}
	t.Extend(sampled)
	t.ExtendRows(sampled)
	t.Hide(browse.MaskedFields(c.Masks, t.Name))
	return t, nil
}

// checkMasks refuses what would copy masked data without naming it. The worker knows no masks.
func checkMasks(p *continuous.Plan) error {
	for _, source := range p.Sources {
		t, text := source.Table, value.Of(value.String)
		isMasked := func(column string) bool { return t.Column(column) == nil || t.IsMasked([]string{column}, text) }
		hasMasks, hidesFrame := len(t.Masks()) > 0, isMasked(tables.KeyColumn) || isMasked(tables.HeadersColumn)
		switch {
		case !hasMasks:
		case source.IsStarred:
			return syntax.Errorf(source.Syntax.Span, "* could copy masked fields of %s", t.Name).Try("name the columns")
		case p.Settings.DeadLetterTopic != "":
			return syntax.Errorf(source.Syntax.Span, "dead letters would copy masked fields of %s", t.Name).Try("remove '%s'", plan.DeadLetterSetting)
		case source.Join == nil && hidesFrame && (p.FollowsTable() || p.RecordKey != nil):
			return syntax.Errorf(source.Syntax.Span, "the results would follow the masked key of %s", t.Name).Try("ask a user who may see it")
		case source.Join == nil && hidesFrame && p.Output.KeepsKey:
			return syntax.Errorf(source.Syntax.Span, "the results would have the masked key or headers of %s", t.Name).Try("add WITH ('key' = 'column')")
		}
	}
	return nil
}

// scriptOf returns a statement with the settings and declarations that it depends on.
func (s *Session) scriptOf(c *syntax.Create, p *continuous.Plan) string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(s.settings)) {
		if key != plan.NameSetting && key != plan.ForceSetting {
			lines = append(lines, fmt.Sprintf("SET %s = %s;", value.QuoteText(key), value.QuoteText(s.settings[key])))
		}
	}
	lines = append(lines, s.flinkLines(p)...)
	for _, d := range s.declared {
		shapesResults := (d.Columns != nil || d.Key != nil) && p.Version.Has(planversion.DeclaredOutputs)
		isOfOutput := d.Table.Text == p.Output.Topic && shapesResults
		if isOfOutput || slices.Contains(p.Inputs(), d.Table.Text) {
			lines = append(lines, s.Text[d.Start:d.Table.Start]+tables.QuoteTopic(d.Table.Text)+s.Text[d.Table.End:d.End]+";")
		}
	}
	for _, source := range p.Sources {
		if t := source.Table; len(t.Masks()) > 0 {
			lines = append(lines, fmt.Sprintf("CREATE TEMPORARY TABLE %s WITH ('%s' = 'false');", tables.QuoteTopic(t.Name), tables.RenamesOption))
		}
	}
	for _, v := range s.Script.Views {
		if slices.Contains(p.Views, v) {
			lines = append(lines, "CREATE TEMPORARY VIEW "+s.Text[v.Name.Start:v.End]+";")
		}
	}
	if sink := ownSink(c, p); sink != nil {
		return strings.Join(append(lines, sink.Stored(s.Text)+";"), "\n")
	}
	return strings.Join(append(lines, s.Text[c.Start:c.End]+";"), "\n")
}

// backlog says how much a new query has to catch up on, as far as that is known.
func (s *Session) backlog(ctx context.Context, p *continuous.Plan) string {
	_, ranges, err := continuous.Ranges(ctx, s.Cluster, p.Sources[0])
	n, isTable := browse.Length(ranges), p.Sources[0].Table.Read == tables.CurrentRows
	switch {
	case err != nil || n == 0 || continuous.StartOf(p.Sources[0], s.queries.From).Mode != flink.Earliest:
		return ""
	case isTable:
		return fmt.Sprintf("; it first reads the existing records of %s (up to %d)", p.Sources[0].Table.Name, n)
	}
	return fmt.Sprintf("; it first reads the existing records of %s (up to %d); with --from latest, a query skips them", p.Sources[0].Table.Name, n)
}

func (s *Session) control(ctx context.Context, c *syntax.Control, out scan.Output) error {
	all, err := s.storedQueries(ctx)
	if err != nil {
		return err
	}
	name := c.Query.Text
	q, exists := all[name]
	if !exists {
		return s.controlMissing(ctx, c, slices.Sorted(maps.Keys(all)))
	}
	output := q.Info.Config[wire.QueryOutputOption]
	done := map[string]string{
		"PAUSE":  "paused the query " + name,
		"RESUME": "resumed the query " + name,
		"DROP":   fmt.Sprintf("dropped the query %s and its state; the topic %s stays", name, output),
		"CANCEL": "cancelled the rebuild of the query " + name + ", whose previous version continues",
	}
	switch c.Verb {
	case "DESCRIBE":
		return s.describeQuery(ctx, name, q, out)
	case "PAUSE":
		err = s.queries.Connect(ctx, http.MethodPut, queryPath(name)+"/pause", nil, nil)
	case "RESUME":
		err = s.queries.Connect(ctx, http.MethodPut, queryPath(name)+"/resume", nil, nil)
		if err == nil && q.Info.Config[wire.QueryPhaseOption] == host.PhaseFailed {
			_, err = s.request(ctx, name, q, "")
		} else if err == nil && q.state() == "failed" {
			err = s.queries.Connect(ctx, http.MethodPost, queryPath(name)+"/restart?includeTasks=true&onlyFailed=true", nil, nil)
		}
	case "RESET":
		return s.reset(ctx, name, q)
	case "CANCEL":
		_, err = s.request(ctx, name, q, wire.QueryCancel)
	default:
		err = s.queries.Connect(ctx, http.MethodDelete, queryPath(name), nil, nil)
	}
	if err != nil {
		return err
	}
	s.queries.Notice(done[c.Verb])
	return nil
}

// controlMissing takes the name of an application for what a dropped query has left behind.
func (s *Session) controlMissing(ctx context.Context, c *syntax.Control, names []string) error {
	if application, _ := wire.QueryApplicationOf(c.Query.Text); c.Verb == "DROP" && application == c.Query.Text {
		return s.dropLeftovers(ctx, application)
	}
	if c.IfExists {
		s.queries.Notice("there is no query " + c.Query.Text)
		return nil
	}
	remedy := "SHOW QUERIES lists them"
	if nearest := config.Nearest(c.Query.Text, names); nearest != "" {
		remedy = "did you mean " + tables.QuoteTopic(nearest) + "?"
	}
	return syntax.Errorf(c.Query.Span, "there is no query %s", c.Query.Text).Try("%s", remedy)
}

func (s *Session) dropLeftovers(ctx context.Context, application string) error {
	all, err := s.storedQueries(ctx)
	if err != nil {
		return err
	}
	for name, q := range all {
		if slices.Contains(host.Applications(q.Info.Config), application) {
			return fmt.Errorf("%s has the state of the query %s; to delete both, run DROP QUERY %s", application, name, tables.QuoteTopic(name))
		}
	}
	if err := s.Cluster.Admin().DeleteQueryState(ctx, application); err != nil {
		return err
	}
	s.queries.Notice("deleted the group and the topics of " + application)
	return nil
}
