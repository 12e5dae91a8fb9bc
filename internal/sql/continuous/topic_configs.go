package continuous

// WITH (…) can set the configs of a new output. It never changes those of a topic that exists, since a shorter retention or another
// cleanup policy would delete records.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func (p *Plan) setTopicConfig(option syntax.Option) {
	key := config.TopicKey(option.Key)
	if key == nil {
		mistake := syntax.Errorf(option.Span, "an output has no option %s", value.QuoteText(option.Key))
		if nearest := config.NearestKey(option.Key, config.TopicKeys()); nearest != "" {
			panic(mistake.Try("did you mean '%s'?", nearest))
		}
		panic(mistake.Try("the options are 'format', 'key', 'key.type', 'partitions', 'internal.partitions' and the configs of a topic"))
	}
	if err := config.CheckTopicChange(option.Key, option.Value); err != nil {
		panic(syntax.Errorf(option.Span, "%v", err))
	}
	if p.Output.Configs == nil {
		p.Output.Configs = map[string]string{}
	}
	p.Output.Configs[option.Key] = key.Canonical(option.Value)
}

func (p *Plan) keyIndexCautions() []string {
	if o := &p.Output; o.IsUpdating || o.HasOwnKey || o.Configs["key.index.enable"] != "true" {
		return nil
	}
	return []string{"a topic with a key index rejects records without a key, so the query fails at the first such result; " +
		"the option 'key' gives each result one"}
}

// checkPolicy follows all that chooses the key.
func (p *Plan) checkPolicy() {
	o, at := &p.Output, p.Create.Output.Span
	switch _, hasPolicy := o.Configs["cleanup.policy"]; {
	case !hasPolicy:
	case o.IsUpdating && !tables.IsCompacted(o.Configs):
		panic(syntax.Errorf(at, "each result replaces an earlier one, so the topic must be compacted").Try("remove the option"))
	case !o.IsUpdating && tables.IsCompacted(o.Configs) && !o.HasOwnKey:
		panic(syntax.Errorf(at, "compaction would keep only one result for each key").Try("if you want that, add 'key' = 'column'"))
	}
}

// checkTopicConfigs refuses those that an existing output does not have. An administrator may have changed what the stored query asked for.
func (c *Completion) checkTopicConfigs(ctx context.Context) error {
	o := &c.plan.Output
	wanted := maps.Clone(o.Configs)
	if earlier, err := Load(ctx, c.Stored); err == nil && earlier.Output.Topic == o.Topic {
		maps.DeleteFunc(wanted, func(key, text string) bool { return earlier.Output.Configs[key] == text })
	}
	if len(wanted) == 0 {
		return nil
	}
	_, err := c.Cluster.Admin().Topics(ctx, o.Topic)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
		return nil
	}
	present, err := c.Cluster.Configs(ctx, o.Topic)
	if err != nil {
		return err
	}
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if config.TopicKey(key).Canonical(present[key]) != wanted[key] {
			changes = append(changes, key+"="+wanted[key])
		}
	}
	if changes == nil {
		return nil
	}
	return refuse(`the topic %s exists with other configs; to change them, run "gregor config set --topic %[1]s %s" first`, o.Topic, strings.Join(changes, " "))
}
