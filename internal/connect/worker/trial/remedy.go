package trial

// A flaw can have several causes, and the cure for one can cause another. So the remedy is tried too. The worker applies every
// edit that might help, and takes back each one without which the sample still passes, the most drastic ones first.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transform"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
)

// edit changes the configuration of one side.
type edit struct {
	of       side
	reshapes bool // the records get another form, which needs another topic
	apply    func(connect.Config)
}

// setting returns an edit for settings of the form NAME=VALUE.
func setting(of side, settings ...string) edit {
	return edit{of: of, apply: func(config connect.Config) {
		for _, s := range settings {
			name, value, _ := strings.Cut(s, "=")
			config[name] = value
		}
	}}
}

func (e edit) reshaping() edit {
	e.reshapes = true
	return e
}

func removal(of side, s transform.Step) edit {
	return edit{of, s.Name != "Filter", func(config connect.Config) {
		config["transforms"] = strings.Join(listWithout(config, "transforms", s.Alias), ",")
	}}
}

func listWithout(config connect.Config, option, item string) []string {
	return slices.DeleteFunc(config.List(option), func(other string) bool { return other == item })
}

func putFirst(config connect.Config, option, item string) {
	config[option] = strings.Join(append([]string{item}, listWithout(config, option, item)...), ",")
}

// unwrapping makes a side extract the row before its other transformations.
func unwrapping(of side, steps []transform.Step) edit {
	return edit{of, true, func(config connect.Config) {
		if i := slices.IndexFunc(steps, transform.Step.Unwraps); i >= 0 {
			putFirst(config, "transforms", steps[i].Alias)
			return
		}
		putFirst(config, "transforms", "extractRow")
		config["transforms.extractRow.type"] = "ExtractNewRecordState"
	}}
}

// sparingTombstones keeps tombstones away from a transformation.
func sparingTombstones(of side, s transform.Step) edit {
	return edit{of, false, func(config connect.Config) {
		putFirst(config, "predicates", "isTombstone")
		config["predicates.isTombstone.type"] = "RecordIsTombstone"
		config[s.Option("predicate")], config[s.Option("negate")] = "isTombstone", "true"
	}}
}

// candidates returns the edits that might help, the most drastic ones first.
func (p *passage) candidates() []edit {
	var drastic, mild []edit
	for _, of := range []side{sourceSide, sinkSide} {
		steps := transform.Steps(p.configs[of])
		for _, s := range steps {
			drastic = append(drastic, removal(of, s))
			if s.Unwraps() {
				mild = append(mild, setting(of, s.Option("delete.tombstone.handling.mode=tombstone")))
			}
			readsValue := s.Part == "Value" || s.Name == "ValueToKey"
			if readsValue && p.configs[of][s.Option("predicate")] == "" {
				mild = append(mild, sparingTombstones(of, s))
			}
		}
		if len(p.needsRows) > 0 && p.needsRows[0] == of {
			mild = append(mild, unwrapping(of, steps))
		}
	}
	for _, s := range p.sample.Settings {
		mild = append(mild, setting(sourceSide, s))
	}
	if slices.Contains(p.flaws, keepsFiltered) {
		mild = append(mild, setting(sourceSide, p.sample.Unfiltered))
	}
	all := slices.Concat(drastic, p.converterEdits(), mild)
	return slices.DeleteFunc(all, func(e edit) bool { return p.isForeign && e.of == sourceSide })
}

// converterEdits give change events their schemas, and make the sink read them as the source writes them.
func (p *passage) converterEdits() []edit {
	if !p.isSQL {
		return nil
	}
	source := p.configs[sourceSide]
	placeholder := setting(sinkSide, placeholderOption+"="+source[placeholderOption])
	if class := source["value.converter"]; convert.NeedsRegistry(class) {
		names := setting(sourceSide, "value.converter.connect.meta.data=true").reshaping()
		return []edit{names, setting(sinkSide, "value.converter="+class), placeholder}
	}
	if c, err := pipeline.NewConverter(source, "value.converter", convert.Registry{}); err == nil && convert.IsPlainJSON(c) {
		plain := setting(sinkSide, "value.converter=JsonConverter", "value.converter.schemas.enable=false")
		return []edit{plain, setting(sinkSide, host.TypesOptionName+"=value"), placeholder}
	}
	withSchemas := []string{"value.converter=JsonConverter", "value.converter.schemas.enable=true"}
	return []edit{setting(sourceSide, withSchemas...).reshaping(), setting(sinkSide, withSchemas...), placeholder}
}

// newTables renames all tables of the sink, because a cure ends the warnings of all.
func (p *passage) newTables() edit {
	var settings []string
	for option, name := range p.configs[sinkSide] {
		if option == "iceberg.tables" || strings.HasPrefix(option, "iceberg.topic.") && strings.HasSuffix(option, ".table") {
			settings = append(settings, option+"="+name+"_2")
		}
	}
	return setting(sinkSide, settings...)
}

func (c configPair) with(edits ...edit) configPair {
	c = configPair{maps.Clone(c[sourceSide]), maps.Clone(c[sinkSide])}
	for _, e := range edits {
		e.apply(c[e.of])
	}
	return c
}

// cure is a change of both connectors after which a sample passes without a flaw.
type cure struct {
	settings  [2][]string
	newTopics bool
	isRouted  bool // a new prefix may not be enough for new topics
	uncovers  bool // it removes a transformation that may hide something
	unfilters bool // it removes a filter of rows
}

// findCure returns nil if no candidate helps.
func (p *passage) findCure(configs configPair) *cure {
	cures := func(edits []edit) bool {
		result, err := p.run(configs.with(edits...))
		return err == nil && len(result.flaws) == 0
	}
	edits := p.candidates()
	if !cures(edits) {
		return nil
	}
	for i := 0; i < len(edits); {
		if fewer := slices.Concat(edits[:i], edits[i+1:]); cures(fewer) {
			edits = fewer
		} else {
			i++
		}
	}
	canRepair := p.isSQL && !slices.ContainsFunc(p.flaws, func(f flaw) bool { return !f.canRepair })
	needsTopics := func(e edit) bool { return e.of == sourceSide && (e.reshapes || !canRepair) }
	c := &cure{newTopics: slices.ContainsFunc(edits, needsTopics), isRouted: routesTables(configs[sourceSide])}
	c.unfilters = slices.Contains(p.flaws, keepsFiltered)
	if c.newTopics {
		edits = append(edits, setting(sourceSide, p.sample.Refill...))
	} else if slices.ContainsFunc(edits, func(e edit) bool { return e.of == sinkSide }) {
		edits = append(edits, p.newTables())
	}
	for of, config := range configs.with(edits...) {
		for _, s := range transform.Steps(configs[of]) {
			hides := s.Name == "MaskField" || s.Name == "ReplaceField"
			c.uncovers = c.uncovers || hides && !slices.Contains(config.List("transforms"), s.Alias)
		}
		for _, name := range slices.Sorted(maps.Keys(config)) {
			if config[name] != configs[of][name] {
				c.settings[of] = append(c.settings[of], name+"="+config[name])
			}
		}
	}
	return c
}

// remedy says how to apply the cure, and how to correct the rows that are already wrong.
func (c *cure) remedy(source string) string {
	if c == nil {
		return "use a source for change data capture, with the sink's converters and a new topic.prefix, " +
			"and give the sink its topics"
	}
	var steps []string
	if c.uncovers {
		steps = append(steps, "make sure that readers may see what the removed transformation hides")
	}
	if c.unfilters {
		steps = append(steps, "make sure that readers may see all rows, and filter in their queries")
	}
	if c.newTopics && c.isRouted {
		steps = append(steps, "stop the source until it has the following settings and routes to new topics")
	}
	for of, settings := range c.settings {
		if len(settings) > 0 {
			steps = append(steps, fmt.Sprintf("set %s on the %s", ShellWords(settings...), side(of)))
		}
	}
	if c.newTopics {
		steps = append(steps, "give the sink the new topics")
	} else if len(c.settings[sourceSide]) > 0 {
		steps = append(steps, fmt.Sprintf("run %q", diagnose.CommandFor("connector verify", source, "--repair")))
	}
	return strings.Join(steps, ", and then ")
}

// ShellWords joins words as a remedy prints them, with the quotes that a shell needs.
func ShellWords(words ...string) string {
	_, quoted, _ := strings.Cut(diagnose.Command(words...), " ")
	return quoted
}
