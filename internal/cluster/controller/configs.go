package controller

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// configEdit is the change to one key.
type configEdit struct {
	key   string
	op    kmsg.IncrementalAlterConfigOp
	value *string
}

// resourceEdit is the change to one resource's configs, and its result.
type resourceEdit struct {
	kind    kmsg.ConfigResourceType
	name    string
	edits   []configEdit
	replace bool // remove all other keys
	err     *kafka.Error

	fromClient bool
}

// IncrementalAlterConfigs changes individual keys (KIP-339).
func (c *Controller) IncrementalAlterConfigs(
	req *kmsg.IncrementalAlterConfigsRequest, reply func(*kmsg.IncrementalAlterConfigsResponse),
) {
	c.IncrementalAlterConfigsAs(Actor{}, req, reply)
}

// IncrementalAlterConfigsAs is like IncrementalAlterConfigs, and tells the trash who makes the change.
func (c *Controller) IncrementalAlterConfigsAs(
	by Actor, req *kmsg.IncrementalAlterConfigsRequest, reply func(*kmsg.IncrementalAlterConfigsResponse),
) {
	resources := make([]resourceEdit, len(req.Resources))
	for n, r := range req.Resources {
		resources[n] = resourceEdit{kind: r.ResourceType, name: r.ResourceName}
		for _, k := range r.Configs {
			resources[n].edits = append(resources[n].edits, configEdit{k.Name, k.Op, k.Value})
		}
	}
	c.alterConfigs(by, resources, req.ValidateOnly, func() {
		resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
		resp.Version = req.Version
		for _, r := range resources {
			result := kmsg.NewIncrementalAlterConfigsResponseResource()
			result.ResourceType, result.ResourceName = r.kind, r.name
			r.err.SetOn(&result.ErrorCode, &result.ErrorMessage)
			resp.Resources = append(resp.Resources, result)
		}
		reply(resp)
	})
}

// AlterConfigs replaces all configs of a resource.
func (c *Controller) AlterConfigs(req *kmsg.AlterConfigsRequest, reply func(*kmsg.AlterConfigsResponse)) {
	c.AlterConfigsAs(Actor{}, req, reply)
}

// AlterConfigsAs is like AlterConfigs, and tells the trash who makes the change.
func (c *Controller) AlterConfigsAs(by Actor, req *kmsg.AlterConfigsRequest, reply func(*kmsg.AlterConfigsResponse)) {
	resources := make([]resourceEdit, len(req.Resources))
	for n, r := range req.Resources {
		resources[n] = resourceEdit{kind: r.ResourceType, name: r.ResourceName, replace: true}
		for _, k := range r.Configs {
			resources[n].edits = append(resources[n].edits, configEdit{k.Name, kmsg.IncrementalAlterConfigOpSet, k.Value})
		}
	}
	c.alterConfigs(by, resources, req.ValidateOnly, func() {
		resp := kmsg.NewPtrAlterConfigsResponse()
		resp.Version = req.Version
		for _, r := range resources {
			result := kmsg.NewAlterConfigsResponseResource()
			result.ResourceType, result.ResourceName = r.kind, r.name
			r.err.SetOn(&result.ErrorCode, &result.ErrorMessage)
			resp.Resources = append(resp.Resources, result)
		}
		reply(resp)
	})
}

func (c *Controller) alterConfigs(by Actor, resources []resourceEdit, validateOnly bool, done func()) {
	mayLowerMinISR := slices.ContainsFunc(resources, resourceEdit.mayChangeMinISR)
	c.decide(func(m *machine) (records []metadata.Record) {
		type key struct {
			kind kmsg.ConfigResourceType
			name string
		}
		times := map[key]int{}
		for _, r := range resources {
			times[key{r.kind, r.name}]++
		}
		for n := range resources {
			r := &resources[n]
			if times[key{r.kind, r.name}] > 1 {
				r.err = kafka.Errorf(kafka.InvalidRequest, "the request contains resource %q more than once", r.name)
				continue
			}
			r.fromClient = true
			changes, apiErr := m.editConfigs(r)
			if apiErr == nil && len(records)+len(changes) > maxRecords {
				apiErr = kafka.Errorf(kafka.PolicyViolation,
					"the request makes more than %d changes; split it into smaller requests", maxRecords)
			}
			if r.err = apiErr; apiErr == nil && !validateOnly {
				records = append(records, changes...)
			}
		}
		return m.withReconfiguration(records, by)
	}, func(err error) {
		if err != nil {
			for n := range resources {
				resources[n].err = toAPIError(err)
			}
		}
		done()
	})
	if mayLowerMinISR {
		c.decide((*machine).clearELRs, func(error) {})
	}
}

func (r resourceEdit) mayChangeMinISR() bool {
	return slices.ContainsFunc(r.edits, func(e configEdit) bool { return e.key == config.MinInSync })
}

// maxConfigs limits the number of configs per resource. Brokers accept unknown keys, so a client could otherwise store
// any number of them.
const maxConfigs = 1000

// editConfigs returns the records for the changes to one resource, which succeed or fail together. If there are several
// problems, it reports the problem that Kafka would report. In particular, a missing topic is the last thing that Kafka
// checks.
func (m *machine) editConfigs(r *resourceEdit) ([]metadata.Record, *kafka.Error) {
	named, added := map[string]bool{}, 0 // added is the net change, which may be negative
	var unknown *kafka.Error
	for _, e := range r.edits {
		if e.op < kmsg.IncrementalAlterConfigOpSet || e.op > kmsg.IncrementalAlterConfigOpSubtract {
			unknown = kafka.Errorf(kafka.InvalidRequest, "unknown operation %d for config %q", e.op, e.key)
		}
		switch {
		case named[e.key]:
			return nil, kafka.Errorf(kafka.InvalidRequest, "the request changes config %q more than once", e.key)
		case e.value == nil && e.op != kmsg.IncrementalAlterConfigOpDelete:
			return nil, kafka.Errorf(kafka.InvalidRequest, "config %q has no value", e.key)
		}
		named[e.key] = true
	}
	resource, invalid := m.checkResource(r.kind, r.name)
	switch resource.Type {
	case metadata.TopicResource, metadata.GroupResource, metadata.ClientMetricsResource: // Kafka checks the operations first
	default:
		if invalid != nil || unknown != nil {
			return nil, cmp.Or(unknown, invalid)
		}
	}
	for _, e := range r.edits {
		if apiErr := m.checkOperation(resource.Type, e); apiErr != nil {
			return nil, apiErr
		}
	}
	if unknown != nil {
		return nil, unknown
	}
	if invalid != nil && invalid.Code != kafka.UnknownTopicOrPartition {
		return nil, invalid
	}
	set := m.image().Configs(resource.Type, resource.Name)
	var records []metadata.Record
	for _, e := range r.edits {
		value, apiErr := m.newValue(resource, set, e)
		if apiErr != nil {
			return nil, apiErr
		}
		was, had := set.Get(e.key)
		if value == nil && !had || value != nil && had && *value == was {
			continue
		}
		if value != nil && resource.Type == metadata.BrokerResource && e.key == config.CordonedLogDirs {
			if apiErr := m.checkCordon(resource, *value); apiErr != nil {
				return nil, apiErr
			}
		}
		switch {
		case !had:
			added++
		case value == nil:
			added--
		}
		records = append(records, &metadata.ConfigRecord{Resource: resource, Key: e.key, Value: value})
	}
	if invalid != nil {
		return nil, invalid
	}
	if r.replace {
		for key := range set.All {
			if !named[key] {
				records = append(records, &metadata.ConfigRecord{Resource: resource, Key: key})
				added--
			}
		}
	}
	if added > 0 && set.Len()+added > maxConfigs {
		return nil, kafka.Errorf(kafka.PolicyViolation, "%q would have more than %d configs", r.name, maxConfigs)
	}
	if apiErr := m.checkTogether(set.Get, changedBy(set, records)); apiErr != nil {
		return nil, apiErr
	}
	if resource.Type == metadata.TopicResource && !isRestoring(set.Get) && isRestoring(changedBy(set, records)) {
		return nil, kafka.Errorf(kafka.InvalidConfig, "%s can be set only when a topic is created", config.Restoring)
	}
	if apiErr := m.judgeConfigs(r, set.Get, changedBy(set, records)); apiErr != nil {
		return nil, apiErr
	}
	changes := len(records)
	if resource.Type == metadata.TopicResource && isTiered(set.Get) && !isTiered(changedBy(set, records)) {
		records = append(records, m.emptyTiers(m.image().Topic(resource.Name))...)
	}
	if resource.Type == metadata.TopicResource && !config.IsKeyed(set.Get) && config.IsKeyed(changedBy(set, records[:changes])) {
		t := m.image().Topic(resource.Name)
		records = append(records, m.beginKeyCheck(t.ID, len(t.Partitions))...)
	}
	if resource.Type == metadata.BrokerResource {
		records = m.confirmConfigs(resource, r, records)
	}
	return records, nil
}

// confirmConfigs completes the changes to a broker's configs, so that the values that the request sets are not dormant.
func (m *machine) confirmConfigs(broker metadata.Resource, r *resourceEdit, changes []metadata.Record) []metadata.Record {
	// To change one key, AlterConfigs has to repeat all others. That does not ask for them to take effect.
	if onlyKeepsOthers := r.replace && len(changes) > 0; onlyKeepsOthers {
		return metadata.WithConfirmations(changes)
	}
	for _, e := range r.edits {
		was, had := m.image().Config(broker.Type, broker.Name, e.key)
		setsAgain := had && e.op == kmsg.IncrementalAlterConfigOpSet && *e.value == was
		if setsAgain && m.image().IsDormant(broker.Name, e.key, was) {
			// Nodes read their configs again when they see this record.
			changes = append(changes, &metadata.ConfigRecord{Resource: broker, Key: e.key, Value: &was})
		}
	}
	return metadata.WithConfirmations(changes)
}

// changedBy returns a resource's configs after the changes in records.
func changedBy(before *metadata.Configs, records []metadata.Record) config.Layer {
	return func(key string) (string, bool) {
		for _, r := range records {
			if c := r.(*metadata.ConfigRecord); c.Key == key && c.Value == nil {
				return "", false
			} else if c.Key == key {
				return *c.Value, true
			}
		}
		return before.Get(key)
	}
}

// checkTogether returns an error if a resource's configs would contradict each other after a change, or if a node could
// not apply them. before is nil for a new resource.
func (m *machine) checkTogether(before, after config.Layer) *kafka.Error {
	if err := config.CheckTopicConfigs(before, after); err != nil {
		return errorFrom(kafka.InvalidConfig, err)
	}
	return m.checkTiering(before, after)
}

// checkOperation returns an error if the operation is not valid for the key.
func (m *machine) checkOperation(kind metadata.ResourceType, e configEdit) *kafka.Error {
	edits := e.op == kmsg.IncrementalAlterConfigOpAppend || e.op == kmsg.IncrementalAlterConfigOpSubtract
	if edits && !m.options.Configs.IsList(kind, e.key) {
		return kafka.Errorf(kafka.InvalidConfig,
			"config %q is not a list; set its value instead of appending or subtracting", e.key)
	}
	return nil
}

// newValue returns the new value of a key, or nil to remove it. The caller must have validated the edit with
// checkOperation.
func (m *machine) newValue(r metadata.Resource, set *metadata.Configs, e configEdit) (*string, *kafka.Error) {
	if e.op == kmsg.IncrementalAlterConfigOpDelete {
		return nil, nil
	}
	value := config.WithoutUnits(e.key, *e.value)
	if e.op != kmsg.IncrementalAlterConfigOpSet {
		was, had := set.Get(e.key)
		if !had {
			was = m.options.Configs.Default(m.image(), r.Type, r.Name, e.key)
		}
		value = editList(was, value, e.op == kmsg.IncrementalAlterConfigOpAppend)
	}
	if err := m.options.Configs.Check(r.Type, r.Name, e.key, value); err != nil {
		code := kafka.InvalidConfig
		// In Kafka, the broker rather than the controller validates broker configs, and it returns INVALID_REQUEST.
		if r.Type == metadata.BrokerResource || errors.Is(err, kafka.InvalidRequest) {
			code = kafka.InvalidRequest
		}
		return nil, errorFrom(code, err)
	}
	if r == (metadata.Resource{Type: metadata.RoleResource, Name: auth.ReaderRole}) && e.key != metadata.RoleExists {
		return readerValue(set, e.key), nil
	}
	return &value, nil
}

// editList adds elements to a comma-separated list, or removes them.
func editList(list, elements string, add bool) string {
	parts, changed := splitList(list), splitList(elements)
	if add && len(changed) == 0 {
		changed = []string{""} // as in Kafka, this adds an empty element, which is valid only as the sole element
	}
	for _, e := range changed {
		switch at := slices.Index(parts, e); {
		case add && at < 0:
			parts = append(parts, e)
		case !add && at >= 0:
			parts = slices.Delete(parts, at, at+1)
		}
	}
	return strings.Join(parts, ",")
}

func splitList(list string) (parts []string) {
	for _, part := range strings.Split(list, ",") {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}

// checkResource returns the named resource, along with an error if that resource cannot have configs.
func (m *machine) checkResource(kind kmsg.ConfigResourceType, name string) (metadata.Resource, *kafka.Error) {
	r := metadata.Resource{Type: metadata.ResourceType(kind), Name: name}
	switch r.Type {
	case metadata.TopicResource:
		if name == "" {
			return r, kafka.Errorf(kafka.InvalidRequest, "Default topic resources are not allowed.")
		}
		if err := kafka.CheckTopicName(name); err != nil {
			return r, errorFrom(kafka.InvalidTopicException, err)
		}
		if t := m.image().Topic(name); t == nil || m.isHidden(t) {
			return r, kafka.Errorf(kafka.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
		}
	case metadata.BrokerResource:
		if name == "" { // all brokers
			return r, nil
		}
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil || id < 0 {
			return r, kafka.Errorf(kafka.InvalidRequest,
				"invalid broker id %q: use a number, or an empty name for all brokers", name)
		}
		if m.image().Broker(kafka.NodeID(id)) == nil {
			return r, kafka.Errorf(kafka.BrokerIDNotRegistered, "broker %d is not registered", id)
		}
		r.Name = strconv.FormatInt(id, 10)
	case metadata.GroupResource, metadata.ClientMetricsResource:
		if name == "" {
			return r, kafka.Errorf(kafka.InvalidRequest, "missing resource name")
		}
	case metadata.RoleResource:
		return r, m.checkRole(name)
	default:
		return r, kafka.Errorf(kafka.InvalidRequest, "the controller does not store configs for resource type %d", kind)
	}
	return r, nil
}
