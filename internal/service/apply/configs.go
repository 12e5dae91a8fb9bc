package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
)

const brokerDefaults = "broker-defaults"

func parseResource(text string) (r admin.Resource, ok bool) {
	switch kind, name, _ := strings.Cut(text, ":"); kind {
	case "broker":
		id, err := strconv.ParseUint(name, 10, 31)
		return admin.BrokerResource(int32(id)), err == nil && unambiguous.MatchString(name)
	case "group":
		return admin.GroupResource(name), name != ""
	case "client-metrics":
		return admin.ClientMetricsResource(name), name != ""
	}
	return admin.AllBrokers, text == brokerDefaults
}

func errDown(broker int32) error {
	return fmt.Errorf("broker %d is down, and only it can describe its configs: start it, remove it from the cluster, "+
		"or choose the other sections with --only", broker)
}

// listResources returns everything other than a topic that may have configs. After an error, the list is incomplete.
func (s *state) listResources() ([]string, error) {
	names := []string{brokerDefaults}
	cluster, failure := s.described()
	for _, b := range cluster.Brokers {
		if b.Fenced {
			failure = errDown(b.ID)
			continue
		}
		names = append(names, fmt.Sprint("broker:", b.ID))
	}
	for _, prefix := range []string{"client-metrics:", "group:"} {
		like, _ := parseResource(prefix)
		found, err := s.Admin.ConfiguredLike(s.ctx, like)
		if !errors.Is(err, errors.ErrUnsupported) {
			failure = cmp.Or(failure, err)
		}
		for _, name := range found {
			names = append(names, prefix+name)
		}
	}
	return names, failure
}

// readConfigs returns the configs of resources by name. After an error, some are missing.
func (s *state) readConfigs(names []string) (all map[string]stored, failure error) {
	all = map[string]stored{}
	var resources []admin.Resource
	nameOf := map[admin.Resource]string{}
	for _, name := range names {
		r, _ := parseResource(name)
		resources = append(resources, r)
		nameOf[r] = name
	}
	err := s.Admin.EachConfigs(s.ctx, resources, func(r admin.Resource, configs []admin.Config, err error) {
		if err != nil {
			failure = fmt.Errorf("%v: %w", r, err)
			return
		}
		all[nameOf[r]] = ownConfigs(r, configs)
	})
	return all, cmp.Or(err, failure)
}

// readBrokerConfigs returns the effective configs of any one broker.
func (s *state) readBrokerConfigs() (map[string]admin.Config, error) {
	broker, err := s.Admin.AnyBroker(s.ctx)
	if err != nil {
		return nil, err
	}
	return s.configsByKey(broker)
}

func (s *state) configsByKey(of admin.Resource) (map[string]admin.Config, error) {
	configs, err := s.Admin.Configs(s.ctx, of)
	byKey := map[string]admin.Config{}
	for _, c := range configs {
		byKey[c.Key] = c
	}
	return byKey, err
}

func (e *exporter) exportConfigs() error {
	names, unlisted := e.listResources()
	all, err := e.readConfigs(names)
	if err == nil {
		e.spec.Configs = section[resource]{}
	}
	for _, name := range sortedKeys(all) {
		if configs := brokerDialect.export("config", strings.Replace(name, ":", "-", 1), all[name]); len(configs) > 0 {
			e.spec.Configs = append(e.spec.Configs, resource{Resource: name, Config: configs})
		}
	}
	return cmp.Or(unlisted, err)
}

func (p *planner) planConfigs() error {
	want := map[string]resource{}
	if p.Prune {
		names, err := p.listResources()
		if err != nil {
			return err
		}
		for _, name := range names {
			want[name] = resource{Resource: name}
		}
	}
	for _, r := range p.spec.Configs {
		want[r.Resource] = r
	}
	names := slices.DeleteFunc(sortedKeys(want), func(name string) bool { return !p.canDescribe(want[name]) })
	type reading struct {
		have stored
		err  error
	}
	readings := admin.Each(names, func(name string) reading {
		all, err := p.readConfigs([]string{name})
		return reading{all[name], err}
	})
	for i, name := range names { // the defaults come before single brokers
		if err := readings[i].err; err != nil {
			p.fail(want[name].position, "read the configs of %s: %v", name, err)
			continue
		}
		p.planResource(want[name], readings[i].have)
	}
	return nil
}

// canDescribe reports whether a resource is other than a broker that is gone or down. Files outlive nodes, so the former
// gets only a note.
func (p *planner) canDescribe(r resource) bool {
	if !strings.HasPrefix(r.Resource, "broker:") {
		return true
	}
	cluster, _ := p.described() // Plan has checked the error
	i := slices.IndexFunc(cluster.Brokers, func(b admin.Broker) bool { return r.Resource == fmt.Sprint("broker:", b.ID) })
	switch {
	case i < 0:
		p.note("not applied, because the cluster has no such node", "config "+r.Resource)
	case cluster.Brokers[i].Fenced:
		p.fail(r.position, "%v", errDown(cluster.Brokers[i].ID))
	default:
		return true
	}
	return false
}

func (p *planner) planResource(want resource, have stored) {
	of, _ := parseResource(want.Resource)
	c := change(want.position, setConfigs, "config", want.Resource, true)
	c.overlaps = !of.IsBroker()
	p.planDeadLetters(want.position, of, want.Config)
	d := brokerDialect
	if strings.HasPrefix(want.Resource, "group:") {
		var unknown error
		if d.keeps, unknown = p.linkedGroupConfigs(); unknown != nil {
			p.fail(want.position, "cannot tell whether a link has set the configs of %s: %v", want.Resource, unknown)
		}
	}
	changes, complete := p.diff(c, d, have, want.Config)
	if len(changes) == 0 {
		return
	}
	if complete {
		p.try(want.position, c, want.Config, func() error { return p.Admin.AlterConfigs(p.ctx, of, changes, true) })
	}
	if strings.HasPrefix(want.Resource, "broker") {
		p.markBrokerLosses(c, of, changes)
	}
	c.then(func(ctx context.Context) error { return p.Admin.AlterConfigs(ctx, of, changes, false) })
	p.add(c)
}
