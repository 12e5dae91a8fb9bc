package worker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transform"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

func (a *api) getPlugins(r *http.Request) (answer, error) {
	plugins := []map[string]string{}
	add := func(class, kind, version string) {
		plugins = append(plugins, map[string]string{"class": class, "type": kind, "version": version})
	}
	for _, p := range a.options.Plugins {
		add(p.Class, kindOf(p).name(), p.Version)
	}
	if r.URL.Query().Get("connectorsOnly") == "false" {
		for _, class := range transform.Classes() {
			add(class, "transformation", a.options.Version)
		}
	}
	return ok(plugins)
}

// definition describes an option in the REST API.
type definition struct {
	Name         string   `json:"name"`
	Type         string   `json:"type"`
	Required     bool     `json:"required"`
	Default      *string  `json:"default_value"`
	Importance   string   `json:"importance"`
	Doc          string   `json:"documentation"`
	Group        *string  `json:"group"`
	OrderInGroup int      `json:"order_in_group"`
	Width        string   `json:"width"`
	DisplayName  string   `json:"display_name"`
	Dependents   []string `json:"dependents"`
}

// definitions returns the options of a plugin and the names of their groups.
func definitions(p *connect.Plugin) (list []definition, groups []string) {
	inGroup := map[string]int{}
	for _, o := range options(p) {
		d := definition{Name: o.Name, Type: string(o.Type), Required: o.Required, Importance: o.Importance, Doc: o.Doc, OrderInGroup: -1, Width: "MEDIUM",
			DisplayName: o.DisplayName, Dependents: []string{}}
		if o.Default != "" || !o.Required {
			d.Default = &o.Default
		}
		if d.Type == "" {
			d.Type = string(connect.TextOption)
		}
		if d.Importance == "" {
			d.Importance = "MEDIUM"
		}
		if d.DisplayName == "" {
			d.DisplayName = o.Name
		}
		if o.Group != "" {
			inGroup[o.Group]++
			d.Group, d.OrderInGroup = &o.Group, inGroup[o.Group]
			if !slices.Contains(groups, o.Group) {
				groups = append(groups, o.Group)
			}
		}
		list = append(list, d)
	}
	return list, groups
}

func (a *api) pluginOf(r *http.Request) (*connect.Plugin, error) {
	p := a.options.plugin(map[string]string{"connector.class": r.PathValue("class")})
	if advice := a.options.namesake(r.PathValue("class")); p == nil && advice != "" {
		return nil, httpapi.Errorf(http.StatusNotFound, "Unknown plugin %s; %s.", r.PathValue("class"), advice)
	} else if p == nil {
		return nil, httpapi.Errorf(http.StatusNotFound, "Unknown plugin %s.", r.PathValue("class"))
	}
	return p, nil
}

func (a *api) getPluginConfig(r *http.Request) (answer, error) {
	p, err := a.pluginOf(r)
	if err != nil {
		return answer{}, err
	}
	list, _ := definitions(p)
	return ok(list)
}

func (a *api) validate(r *http.Request) (answer, error) {
	p, err := a.pluginOf(r)
	if err != nil {
		return answer{}, err
	}
	var sent map[string]scalar
	if err := decodeBody(r, &sent); err != nil {
		return answer{}, err
	}
	config := texts(sent)
	if class, ok := config["connector.class"]; ok && a.options.plugin(map[string]string{"connector.class": class}) != p {
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "Included connector type %s does not match request type %s", class, r.PathValue("class"))
	}
	config["connector.class"] = p.Class
	p = a.options.plugin(config)
	var planned wire.Planned
	if err := json.Unmarshal([]byte(cmp.Or(config[wire.QueryPlannedOption], "{}")), &planned); err != nil {
		return answer{}, httpapi.Errorf(http.StatusBadRequest, "invalid %s: %v", wire.QueryPlannedOption, err)
	}
	delete(config, wire.QueryPlannedOption)
	found, err := a.worker.checkFully(r.Context(), config)
	if err != nil {
		return answer{}, err
	}
	a.state.mu.Lock()
	maps.Copy(found, a.options.takenSlot(a.state, config, planned.Connectors))
	a.state.mu.Unlock()
	var completed map[string]string
	if len(found) == 0 {
		completed, err = a.worker.completeQuery(r.Context(), config, &planned)
		if refusal, isRefusal := errors.AsType[problems](err); isRefusal {
			found = refusal
		} else if err != nil {
			return answer{}, err
		}
	}
	// User interfaces only show errors for known options.
	for _, key := range slices.Sorted(maps.Keys(found)) {
		if !slices.ContainsFunc(options(p), func(o connect.Option) bool { return o.Name == key }) {
			found["connector.class"] = append(found["connector.class"], found[key]...)
		}
	}
	list, groups := definitions(p)
	type value struct {
		Name        string   `json:"name"`
		Value       *string  `json:"value"`
		Recommended []string `json:"recommended_values"`
		Errors      []string `json:"errors"`
		Visible     bool     `json:"visible"`
	}
	configs := []map[string]any{}
	count := 0
	for i, option := range options(p) {
		v := value{Name: option.Name, Recommended: append([]string{}, option.Allowed...), Errors: append([]string{}, found[option.Name]...), Visible: true}
		if given, ok := config[option.Name]; ok {
			v.Value = &given
		} else if option.Default != "" {
			v.Value = &option.Default
		}
		count += len(v.Errors)
		configs = append(configs, map[string]any{"definition": list[i], "value": v})
	}
	result := map[string]any{"name": p.Class, "error_count": count, "groups": groups, "configs": configs}
	if list := slices.DeleteFunc(a.options.warningsFor(config), func(w warning) bool { return found[w.Option] != nil }); len(list) > 0 {
		result["warnings"] = list // only Gregor has this field
	}
	if a.options.isQuery(completed) {
		result["query"] = completed // only Gregor has this field
	}
	if count == 0 && r.URL.Query().Get("connect") == "true" {
		if p.Probe != nil { // like a new connector, it can send a placeholder's secret to any server
			httpapi.ReportChange(r.Context(), httpapi.Change{Route: r.Pattern, Kind: "Connector", Name: config["name"]})
		}
		own, err := a.worker.do(r.Context(), a.slotJob(probeJob, config), nil)
		if err != nil {
			return answer{}, fmt.Errorf("check the connection: %w", err)
		}
		result["connection"] = own.Probed // only Gregor has this field
	}
	return ok(result)
}

// assumePlanned lets a trial see the other connectors as they will be, once any rebuilds are over. planned may be nil.
func (o *Options) assumePlanned(change *host.QueryChange, planned *wire.Planned) {
	if planned == nil {
		return
	}
	change.Planned = *planned
	for _, name := range slices.Sorted(maps.Keys(planned.Connectors)) {
		config := planned.Connectors[name]
		change.Others = slices.DeleteFunc(change.Others, func(other map[string]string) bool { return other["name"] == name })
		if o.isQuery(config) && name != change.Given["name"] {
			change.Others = append(change.Others, host.QueryRequest{}.Advance(config))
		}
	}
	isDeleted := func(name string) bool {
		config, isPlanned := planned.Connectors[name]
		return isPlanned && config == nil
	}
	change.Sinks, change.Sources = slices.DeleteFunc(change.Sinks, isDeleted), slices.DeleteFunc(change.Sources, isDeleted)
}
