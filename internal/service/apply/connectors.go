package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const classKey, running = "connector.class", "running"

// stateVerbs has the request that leads to each state.
var stateVerbs = map[string]string{running: "resume", "paused": "pause", "stopped": "stop"}

// liveConnector is a connector as the REST API lists it.
type liveConnector struct {
	Info struct {
		Config   stored
		Migrated []string // the options with which an upgrade has kept the connector's behaviour
	}
	Status struct {
		Connector struct{ State string }
		Tasks     []struct{ State, Trace string }
	}
	complete map[string]string // the config with the options that the worker has assigned
}

func (c liveConnector) isQuery() bool { return c.complete[wire.QueryApplicationOption] != "" }

// state returns the state that the connector is meant to have. A connector that has failed is meant to run.
func (c liveConnector) state() string {
	if state := strings.ToLower(c.Status.Connector.State); stateVerbs[state] != "" {
		return state
	}
	return running
}

// managed returns the options that a file controls. Those that an upgrade has added stay until the file names them.
func (c liveConnector) managed(want connector) stored {
	config := maps.Clone(c.Info.Config)
	for _, name := range c.Info.Migrated {
		if _, isNamed := want.Config[name]; !isNamed && config.text(classKey) == want.Config[classKey].text {
			delete(config, name)
		}
	}
	return config
}

func connectorPath(name string) string { return "/connectors/" + url.PathEscape(name) }

func pluginPath(class string) string {
	return "/connector-plugins/" + url.PathEscape(class) + "/config"
}

func (s *state) readConnectors() (all map[string]liveConnector, err error) {
	if !s.ConnectNamed {
		var worker struct {
			Cluster string `json:"kafka_cluster_id"`
		}
		if err := s.Connect(s.ctx, http.MethodGet, "/", nil, &worker); err != nil {
			return nil, err
		}
		if err := s.checkService(worker.Cluster, "--connect"); err != nil {
			return nil, err
		}
	}
	if err := s.Connect(s.ctx, http.MethodGet, "/connectors?expand=info&expand=status", nil, &all); err != nil {
		return nil, err
	}
	for name, c := range all {
		if c.Info.Config == nil {
			return nil, fmt.Errorf("the worker does not show the config of the connector %q", name)
		}
		c.complete = c.Info.Config.texts()
		all[name] = c
		maps.DeleteFunc(c.Info.Config, func(key string, text *string) bool {
			return key == "name" || text == nil || strings.HasPrefix(key, wire.QueryAssignedPrefix)
		})
	}
	return all, nil
}

// connectorDialect asks a plugin which of its options are passwords. If that fails, all of them count as secrets.
func (s *state) connectorDialect(class string) (d dialect, err error) {
	if s.passwords[class] == nil {
		var options []struct{ Name, Type string }
		if err = s.Connect(s.ctx, http.MethodGet, pluginPath(class), nil, &options); err == nil {
			s.passwords[class] = map[string]bool{}
			for _, o := range options {
				s.passwords[class][o.Name] = o.Type == "PASSWORD"
			}
		}
	}
	passwords := s.passwords[class]
	return dialect{canonical: verbatim, replaces: true, isSecret: func(key, text string) bool {
		declared := passwords[key] || passwords == nil && key != classKey
		return declared && !notSecret.MatchString(text) || looksSecret(key, text)
	}}, err
}

func (e *exporter) exportConnectors() error {
	if !e.usesConnect() {
		return nil
	}
	all, failure := e.connectors()
	if failure != nil {
		return failure
	}
	e.spec.Connectors = section[connector]{}
	for _, name := range sortedKeys(all) {
		have := all[name]
		d, err := e.connectorDialect(have.Info.Config.text(classKey))
		if err != nil {
			failure = fmt.Errorf("cannot tell which options of %q are secret: %w", name, err)
		}
		c := connector{Name: name, Config: d.export("connector", name, have.Info.Config)}
		if have.state() != running {
			c.State = have.state()
		}
		e.spec.Connectors = append(e.spec.Connectors, c)
	}
	return failure
}

// planConnectors puts the queries after the sources, and before the sinks.
func (p *planner) planConnectors() error {
	wanted := p.wantedConnectors()
	if len(wanted) == 0 && !p.usesConnect() {
		return nil
	}
	have, err := p.connectors()
	if err != nil {
		return err
	}
	p.planned.Connectors = map[string]map[string]string{}
	overlap := p.pruneConnectors(wanted, have)
	hasQueries := slices.ContainsFunc(wanted, func(c connector) bool { return c.query != nil })
	var queries, sinks []connector
	for _, want := range wanted {
		_, hasTopics := want.Config["topics"]
		_, hasPattern := want.Config["topics.regex"]
		switch {
		case want.query != nil:
			queries = append(queries, want)
		case hasQueries && (hasTopics || hasPattern):
			sinks = append(sinks, want)
		default:
			p.planConnector(want, have[want.Name])
		}
	}
	p.planQueries(queries, have)
	for _, want := range sinks {
		p.planConnector(want, have[want.Name])
	}
	return overlap
}

// manages reports whether the files speak for a connector's kind. Scripts alone do so only for queries.
func (p *planner) manages(c liveConnector) bool {
	return p.spec.Connectors != nil || len(p.spec.scripts) > 0 && c.isQuery()
}

func (p *planner) pruneConnectors(wanted []connector, have map[string]liveConnector) error {
	have = maps.Clone(have)
	maps.DeleteFunc(have, func(_ string, c liveConnector) bool { return !p.manages(c) })
	extra, named := unnamed(have, wanted, func(c connector) string { return c.Name })
	deleted := 0
	for _, name := range extra {
		if p.prunes("connector "+name, "") {
			deleted++
			p.planned.Connectors[name] = nil
			change := deletion(deleteConnectors, "connector", name, p.connectStep(http.MethodDelete, connectorPath(name), nil))
			change.Warnings = p.slotWarnings(name)
			p.add(change)
		}
	}
	return p.checkOverlap(named, deleted)
}

func (p *planner) connectStep(method, path string, body any) step {
	return func(ctx context.Context) error { return p.Connect(ctx, method, path, body, nil) }
}

func (p *planner) planConnector(want connector, have liveConnector) {
	c, config := p.connectorChange(want, have)
	if _, isCapture := config["topic.prefix"]; isCapture { // the others make no difference to a query
		p.planned.Connectors[want.Name] = config
	}
	p.add(c)
}

// connectorChange also returns the config that the worker will store, or nil if that is not new or not known.
func (p *planner) connectorChange(want connector, have liveConnector) (c *Change, checked map[string]string) {
	have.Info.Config = maps.Clone(have.Info.Config)
	old, path := have.Info.Config, connectorPath(want.Name)
	if _, isGiven := want.Config[wire.QueryTablesOption]; !isGiven { // the worker keeps the columns that it has found
		delete(old, wire.QueryTablesOption)
	}
	c = change(want.position, setConnectors, "connector", want.Name, old != nil)
	c.application = have.complete[wire.QueryApplicationOption]
	d := p.dialectOfBoth(old.text(classKey), want.Config[classKey].text)
	requests := stored{} // they go with a change, but are none, since the worker does not keep them
	if d.hasSQL = want.query != nil; d.hasSQL {
		d.canonical, want.Config = canonicalQuery, maps.Clone(want.Config)
		for key, v := range want.Config {
			if strings.HasPrefix(key, wire.QueryAssignedPrefix) {
				requests[key] = &v.text
				delete(want.Config, key)
			}
		}
	}
	changes, complete := p.diff(c, d, have.managed(want), want.Config)
	configs := old.with(changes)
	maps.Copy(configs, requests)
	configs["name"] = &want.Name
	isChanged := len(changes) > 0
	if !isChanged && hasFailedRebuild(have.complete) {
		c.detail("its last rebuild has failed: %v", c.secrets.redact(errors.New(have.complete[wire.QueryFailureOption])))
		isChanged = true
	}
	if isChanged && complete {
		checked = p.validateConnector(c, want, configs)
	}
	p.lacksSecrets = p.lacksSecrets || !complete && want.Config["topic.prefix"].text != ""
	state := cmp.Or(want.State, have.state())
	if state != have.state() {
		c.detail("state: %s", state)
	}
	if c.Action == Create {
		request := map[string]any{"name": want.Name, "config": configs}
		if state != running {
			request["initial_state"] = strings.ToUpper(state)
		}
		c.then(p.connectStep(http.MethodPost, "/connectors", request))
		return c, checked
	}
	// A connector runs neither with a new config that is meant to wait, nor again with its old one.
	setState := p.connectStep(http.MethodPut, path+"/"+stateVerbs[state], nil)
	if state != have.state() && state != running {
		c.then(setState)
	}
	if isChanged {
		c.then(func(ctx context.Context) error {
			var now struct{ Config stored }
			err := p.Connect(ctx, http.MethodPut, path+"/config", configs, &now)
			c.application = now.Config.text(wire.QueryApplicationOption)
			return err
		})
	}
	if state != have.state() && state == running {
		c.then(setState)
	}
	return c, checked
}

// dialectOfBoth hides the secrets of a connector's old class, if it has one, and those of its new class.
func (p *planner) dialectOfBoth(oldClass, newClass string) dialect {
	older, _ := p.connectorDialect(cmp.Or(oldClass, newClass))
	newer, _ := p.connectorDialect(newClass)
	both := newer
	both.isSecret = func(key, text string) bool { return older.isSecret(key, text) || newer.isSecret(key, text) }
	return both
}

// validateConnector returns the config that the worker would store, or nil.
func (p *planner) validateConnector(c *Change, want connector, configs stored) map[string]string {
	var result struct {
		Configs []struct {
			Value struct {
				Name   string
				Errors []string
			}
		}
		Warnings []struct{ Message string }
		Query    map[string]string
	}
	request := maps.Clone(configs)
	mayTakeSlot := configs.text("topic.prefix") != "" && len(p.planned.Connectors) > 0 // such as that of a connector with its old name
	if want.query != nil || mayTakeSlot {
		planned, _ := json.Marshal(p.planned) // it has only texts
		request[wire.QueryPlannedOption] = new(string(planned))
	}
	err := p.Connect(p.ctx, http.MethodPut, pluginPath(configs.text(classKey))+"/validate", request, &result)
	p.check(want.Config[classKey].position, c, err)
	for _, option := range result.Configs {
		for _, message := range option.Value.Errors {
			if option.Value.Name == wire.QueryOption && want.query != nil {
				at, objection := placeInQuery(want, message)
				p.check(at, c, errors.New(objection))
				continue
			}
			err := errors.New(message)
			if !strings.Contains(message, option.Value.Name) && option.Value.Name != classKey {
				err = fmt.Errorf("%s: %w", option.Value.Name, err)
			}
			p.check(want.Config.blame(err, want.position), c, err)
		}
	}
	for _, w := range result.Warnings {
		c.warn(c.secrets.redact(errors.New(w.Message)).Error())
	}
	if want.query != nil {
		return result.Query
	}
	return configs.texts()
}
