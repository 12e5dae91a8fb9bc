package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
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
	Status struct{ Connector struct{ State string } }
}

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

func (p *planner) planConnectors() error {
	if len(p.spec.Connectors) == 0 && !p.usesConnect() {
		return nil
	}
	have, err := p.connectors()
	if err != nil {
		return err
	}
	for _, want := range p.spec.Connectors {
		p.planConnector(want, have[want.Name])
	}
	extra, named := unnamed(have, p.spec.Connectors, func(c connector) string { return c.Name })
	deleted := 0
	for _, name := range extra {
		if p.prunes("connector "+name, "") {
			deleted++
			p.add(deletion(deleteConnectors, "connector", name, p.connectStep(http.MethodDelete, connectorPath(name), nil)))
		}
	}
	return p.checkOverlap(named, deleted)
}

func (p *planner) connectStep(method, path string, body any) step {
	return func(ctx context.Context) error { return p.Connect(ctx, method, path, body, nil) }
}

func (p *planner) planConnector(want connector, have liveConnector) {
	old, path := have.Info.Config, connectorPath(want.Name)
	if _, isGiven := want.Config[wire.QueryTablesOption]; !isGiven { // the worker keeps the columns that it has found
		delete(old, wire.QueryTablesOption)
	}
	c := change(want.position, setConnectors, "connector", want.Name, old != nil)
	changes, complete := p.diff(c, p.dialectOfBoth(old.text(classKey), want.Config[classKey].text), have.managed(want), want.Config)
	configs := old.with(changes)
	configs["name"] = &want.Name
	if len(changes) > 0 && complete {
		p.validateConnector(c, want, configs)
	}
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
		p.add(c)
		return
	}
	// A connector runs neither with a new config that is meant to wait, nor again with its old one.
	setState := p.connectStep(http.MethodPut, path+"/"+stateVerbs[state], nil)
	if state != have.state() && state != running {
		c.then(setState)
	}
	if len(changes) > 0 {
		c.then(p.connectStep(http.MethodPut, path+"/config", configs))
	}
	if state != have.state() && state == running {
		c.then(setState)
	}
	p.add(c)
}

// dialectOfBoth hides the secrets of a connector's old class, if it has one, and those of its new class.
func (p *planner) dialectOfBoth(oldClass, newClass string) dialect {
	older, _ := p.connectorDialect(cmp.Or(oldClass, newClass))
	newer, _ := p.connectorDialect(newClass)
	both := newer
	both.isSecret = func(key, text string) bool { return older.isSecret(key, text) || newer.isSecret(key, text) }
	return both
}

func (p *planner) validateConnector(c *Change, want connector, configs stored) {
	var result struct {
		Configs []struct {
			Value struct {
				Name   string
				Errors []string
			}
		}
		Warnings []struct{ Message string }
	}
	err := p.Connect(p.ctx, http.MethodPut, pluginPath(configs.text(classKey))+"/validate", configs, &result)
	p.check(want.Config[classKey].position, c, err)
	for _, option := range result.Configs {
		for _, message := range option.Value.Errors {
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
}
