package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/test/harness"
)

const topicsOfEveryKind = `topics:
- {name: plain}
- {name: compacted, config: {cleanup.policy: compact}}
- {name: tiered, config: {remote.storage.enable: true, cleanup.policy: delete}}
- {name: indexed, config: {key.index.enable: true}}
- {name: indexed-table, config: {key.index.enable: TRUE, cleanup.policy: compact}}
- {name: indexed-tiered, config: {key.index.enable: true, remote.storage.enable: true}}
- {name: indexed-short, config: {key.index.enable: true, retention.ms: 86400000}}
- {name: timed, config: {timed.delivery.enable: true}}
- {name: validated, config: {confluent.value.schema.validation: true, schema.validation.on.error: dead-letter}}
- {name: letters, config: {errors.deadletterqueue.group.enable: true}}
configs:
- {resource: "group:workers", config: {errors.deadletterqueue.topic.name: dlq.workers}}
`

func TestSecondPruneIsEmpty(t *testing.T) {
	t.Parallel()
	const limits = "- {resource: broker-defaults, config: {log.retention.bytes: 5000000, log.cleanup.policy: compact, log.retention.ms: 7200000}}"
	for name, c := range map[string]struct {
		static  []string
		inFiles string
	}{
		"built-in defaults":     {},
		"no retention":          {static: []string{"log.retention.ms=-1"}},
		"limits":                {static: []string{"log.retention.hours=1", "log.retention.bytes=5000000", "num.partitions=2"}},
		"compaction":            {static: []string{"log.cleanup.policy=compact,delete", "log.message.timestamp.type=LogAppendTime"}},
		"defaults in the files": {inFiles: limits},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := plainSite(t, startWithBucket(t, t.TempDir(), "", "", c.static...).Daemon.Addresses()[0].String())
			s.do("topic create app-counts-changelog app%s -c cleanup.policy=compact", manifest.TopicSuffix)
			s.do("topic create app-words-repartition")
			s.apply(topicsOfEveryKind+c.inFiles, "--prune --yes", 0, "12 to create", "!- delete")
			s.apply(topicsOfEveryKind+c.inFiles, "--prune --yes", 0, "no changes")
			s.apply(topicsOfEveryKind+c.inFiles, "--yes", 0, "no changes", "!of topic indexed")
			s.apply(s.do("export --only topics,configs"), "--prune --yes", 0, "no changes")
			for key, want := range map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"} {
				s.want("config get --topic indexed "+key, 0, want, "!compact")
			}
		})
	}
}

func TestPruneGivesAnIndexedTopicTheConfigsOfANewOne(t *testing.T) {
	t.Parallel()
	s := plainSite(t, gregortest.Start(t).Addr())
	const files = "topics: [{name: acc, config: {key.index.enable: true}}]"
	s.apply(files, "--prune --yes", 0)
	s.do("topic alter acc -c retention.ms=31536000000")
	s.apply(files, "--yes", 0, "no changes", "kept without --prune: retention.ms of topic acc")
	s.apply(files, "--prune --yes", 0, "retention.ms: 31536000000 -> -1", "!LOSE")

	s.do("topic alter acc --unset retention.ms")
	s.apply(s.do("export"), "--prune --dry-run", 0, "no changes")
}

func TestPruneKeepsWhatALinkHasBrought(t *testing.T) {
	t.Parallel()
	for _, opening := range []string{"failover", "promote"} {
		t.Run(opening, func(t *testing.T) {
			t.Parallel()
			source := plainSite(t, gregortest.Start(t, gregortest.With("log.retention.ms", "-1")).Addr())
			s := plainSite(t, apptest.StartConsole(t).Daemon.Addresses()[0].String())
			source.do("topic create pay")
			source.do("config set --group workers share.auto.offset.reset=earliest")
			s.do("topic create own")
			earlier := s.do("export")
			s.do("link create main --from %s", source.login.Bootstrap[0])
			harness.Eventually(t, "the link has copied the configs", func() bool {
				export := s.do("export")
				return strings.Contains(export, "unmanaged-topics:\n  - pay\n") && strings.Contains(export, "group:workers")
			})
			export := s.do("export")
			const shared = "topics: [{name: own}, {name: pay}]" // these also fit the source
			for _, files := range []string{earlier, export, shared} {
				s.apply(files, "--prune --yes", 0, "no changes", "the link main copies it")
			}

			s.do("link %s main --timeout %s", opening, time.Minute)
			s.apply(export, "--prune --yes", 0, "no changes")
			for _, files := range []string{earlier, shared} {
				s.apply(files, "--prune --yes", 0, "no changes", "add it to the files before you delete the link")
			}
			s.want("export", 0, "name: pay", "retention.ms: -1", "!unmanaged")

			s.do("link delete main")
			s.apply(export, "--prune --yes", 0, "no changes", "kept (in unmanaged-topics): topic pay")
			s.apply(earlier, "--prune --dry-run", 3, "delete topic pay")
		})
	}
}

func TestPruneRefusesAnotherClustersExport(t *testing.T) {
	t.Parallel()
	fresh, s := startSecureSite(t), startSecureSite(t)
	own := s.do("export --only users")
	s.apply("users: [{name: ann, password: {file: secret}}, {name: bob, password: {file: secret}}]", "--yes", 0)
	export := fresh.do("export --only users")
	s.apply(export, "--prune --yes", 1, "c.yaml:1: the file was exported from", "user ann, user bob", "--force")
	s.apply(withoutOrigin(export), "--prune --yes", 1, "would delete all 2")
	s.apply(own, "--prune --dry-run", 3, "2 to delete")

	// Clusters for staging and production share most names.
	withAnn := export + "  - {name: ann, password: {file: secret}}\n"
	s.apply(withAnn, "--prune --yes", 1, "would remove user bob", "restored cluster")
	s.apply(withAnn+"---\n"+s.do("export --only quotas"), "--prune --yes", 1, "c.yaml:1: ")
	s.apply(withAnn, "--yes", 0, "no changes")
	s.apply(withoutOrigin(withAnn), "--prune --dry-run", 3, "delete user bob")
	s.apply(withAnn, "--prune --yes --force", 0, "delete user bob")
	s.apply(withAnn, "--prune --yes", 0, "no changes")
}

func TestWhatEveryClusterHasDoesNotAllowAPrune(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	const usual = "topics: [{name: _confluent-x}%s]\nacls: [{principal: 'User:admin', admin: true}%s]"
	s.apply(fmt.Sprintf(usual, ", {name: orders}", ", {principal: 'User:ann', rights: [read=orders]}"), "--yes", 0)
	s.apply(fmt.Sprintf(usual, "", ""), "--prune --yes", 1, "topics: the files name none", "acls: the files name none")
}

func TestFilesOutliveNodes(t *testing.T) {
	t.Parallel()
	before, s := plainSite(t, gregortest.StartCluster(t, 2).Seeds()...), plainSite(t, gregortest.Start(t).Addr())
	before.do("topic create orders -r 1")
	before.do("config set --broker 1 log.cleaner.threads=2")
	export := before.sh.run("", before.args("export")...).stdout
	s.apply(export, "--prune --yes", 0, "create topic orders", "the cluster has no such node: config broker:1")
	s.apply(export, "--prune --dry-run", 0, "no changes", "no such node")
}
