package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Lags returns the groups whose names contain a text, with their offsets and lags, sorted by name. Like List, it may
// return ErrIncomplete.
func (c *GroupClient) Lags(ctx context.Context, text string) ([]Group, error) {
	listed, incomplete := c.List(ctx)
	listed = slices.DeleteFunc(listed, func(g ListedGroup) bool { return !strings.Contains(g.Group, text) })
	var usual []string
	var others []ListedGroup
	for _, g := range listed {
		if g.Type == ShareType || g.Type == StreamsType {
			others = append(others, g)
		} else {
			usual = append(usual, g.Group)
		}
	}
	described := make(chan []groupResult, 1)
	go func() { described <- Each(others, func(g ListedGroup) groupResult { return c.describeOther(ctx, g) }) }()
	results, err := c.describeUsual(ctx, usual)
	if err != nil {
		return nil, err
	}
	results = append(results, <-described...)
	slices.SortFunc(results, func(a, b groupResult) int { return cmp.Compare(a.name, b.name) })
	groups := []Group{}
	for _, r := range results {
		if r.err == nil {
			groups = append(groups, r.group)
		} else {
			incomplete = withCode(ErrIncomplete, "group %q: %v", r.name, Explain(r.err, ""))
		}
	}
	c.addSinks(ctx, groups)
	return groups, cmp.Or(c.addLags(ctx, groups), incomplete)
}

// groupResult is a group without its lags, or the reason why it is unknown.
type groupResult struct {
	name  string
	group Group
	err   error
}

// describeUsual describes groups that were listed as classic or consumer groups.
func (c *GroupClient) describeUsual(ctx context.Context, names []string) ([]groupResult, error) {
	if len(names) == 0 { // kadm would describe all groups
		return nil, nil
	}
	lags, err := c.admin.Lag(ctx, names...)
	if err != nil {
		return nil, err
	}
	return Each(lags.Sorted(), func(g kadm.DescribedGroupLag) groupResult {
		r := groupResult{g.Group, groupOf(g), g.Error()}
		if errors.Is(r.err, kerr.GroupIDNotFound) {
			r.group, r.err = c.otherGroup(ctx, g.Group)
		}
		return r
	}), nil
}

// describeOther describes a group that was listed as a share or streams group. It has requests of its own, because kadm
// fails a whole batch if the user may not see the topics of one group.
func (c *GroupClient) describeOther(ctx context.Context, listed ListedGroup) groupResult {
	describe := c.shareGroup
	if listed.Type == StreamsType {
		describe = c.streamsGroup
	}
	g, err := describe(ctx, listed.Group)
	if errors.Is(err, kerr.GroupIDNotFound) { // a classic group can give its protocol any name
		g, err = c.describeGroup(ctx, listed.Group)
	}
	return groupResult{listed.Group, g, err}
}
