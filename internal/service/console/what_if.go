package console

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func (c *call) whatIf() (Forecast, error) {
	if err := c.needCluster(auth.Describe); err != nil {
		return Forecast{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return Forecast{}, err
	}
	layout, err := brokers.Placement.Layout(c.ctx)
	if err != nil {
		return Forecast{}, err
	}
	lost, err := c.lostNodes(layout)
	if err != nil {
		return Forecast{}, err
	}
	f, err := brokers.Placement.WhatIf(c.ctx, layout, lost, c.parameter("rack") != "")
	if err != nil {
		return Forecast{}, err
	}
	repair := c.stuckSentences(f.Stuck)
	if f.Bytes > 0 || len(repair) == 0 {
		repair = append(repair, "A repair copies "+bytesize.Format(f.Bytes)+".")
	}
	if f.NeedsDrain {
		repair = append(repair, "It begins only if you drain the nodes, because "+f.DrainCause()+".")
	}
	if !f.RoomChecked {
		repair = append(repair, "The free space of some nodes is unknown.")
	}
	return Forecast{Nodes: lost, Safe: f.Safe(), Offline: len(f.Offline), ReadOnly: len(f.ReadOnly), Effects: c.effectSentences(f),
		Repair: repair, Command: diagnose.Command("cluster", "what-if", "--lose", strings.Join(idTexts(lost), ","))}, nil
}

func idTexts(ids []int32) []string {
	return convert(ids, func(id *int32) string { return strconv.Itoa(int(*id)) })
}

// lostNodes returns the nodes that the request asks about.
func (c *call) lostNodes(layout *admin.Layout) ([]int32, error) {
	node, rack := c.parameter("node"), c.parameter("rack")
	if (node == "") == (rack == "") {
		return nil, invalid("node", "give either a node or a rack")
	}
	lost := layout.BrokersWhere(func(b placement.Broker) bool { return strconv.Itoa(int(b.ID)) == node || rack != "" && b.Rack == rack })
	switch {
	case len(lost) > 0:
		return lost, nil
	case rack != "":
		return nil, &admin.NotFoundError{Kind: "rack", Name: rack}
	}
	return nil, &admin.NotFoundError{Kind: "node", Name: node}
}

func (c *call) effectSentences(f placement.Forecast) []string {
	quorum := "The voters of the metadata quorum are unknown."
	if f.QuorumHolds {
		quorum = fmt.Sprintf("The metadata quorum keeps its majority, with %d of %s.", f.VotersLeft, diagnose.Count(f.Voters, "voter"))
	} else if f.Voters > 0 {
		quorum = fmt.Sprintf("The metadata quorum loses its majority, with %d of %s.", f.VotersLeft, diagnose.Count(f.Voters, "voter"))
	}
	sentences := []string{quorum}
	if len(f.Offline) > 0 {
		sentences = append(sentences, "Reads and writes stop for "+c.partitionsText(f.Offline)+".")
	}
	if len(f.ReadOnly) > 0 {
		sentences = append(sentences, "Writes with acks=all stop for "+c.partitionsText(f.ReadOnly)+".")
	}
	if len(f.Impaired) > 0 {
		sentences = append(sentences, "Some replicas do not count: "+strings.Join(f.ImpairedTexts(), ", ")+".")
	}
	if len(f.NotChecked) > 0 {
		sentences = append(sentences, "This was not checked in full: "+strings.Join(f.UncheckedTexts(), ", ")+".")
	}
	return sentences
}

// stuckSentences returns a sentence for each obstacle. It never returns nil.
func (c *call) stuckSentences(stuck []placement.Stuck) []string {
	byObstacle, seen := map[placement.Obstacle][]placement.Name{}, map[placement.Name]bool{}
	for _, s := range stuck {
		if name := (placement.Name{Topic: s.Topic, Partition: s.Partition}); !seen[name] {
			seen[name] = true
			byObstacle[s.Obstacle] = append(byObstacle[s.Obstacle], name)
		}
	}
	return convert(slices.Sorted(maps.Keys(byObstacle)), func(o *placement.Obstacle) string {
		return c.partitionsText(byObstacle[*o]) + " cannot get a new replica, because " + diagnose.ObstacleText(*o) + "."
	})
}

// partitionsText counts partitions, and names some of those that the user may see.
func (c *call) partitionsText(partitions []placement.Name) string {
	var names []string
	for _, p := range partitions {
		if c.may(auth.Describe, auth.Topic, p.Topic) {
			names = append(names, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
		}
	}
	text := diagnose.Count(len(partitions), "partition")
	if len(names) > 0 {
		text += " (" + diagnose.Names(names) + ")"
	}
	return text
}
