package config

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryIgnoredKeyIsClassified(t *testing.T) {
	for _, k := range slices.Concat(BrokerKeys(), TopicKeys(), GroupKeys()) {
		if k.Ignored && k.Consequence == "" {
			t.Errorf("%s is ignored: add %q or the consequence as its last column in keys.tsv", k.Name, harmless)
		}
		if k.Ignored && k.Consequence == harmless && strings.Contains(k.Doc, "tiered storage") {
			t.Errorf("%s pretends that there is tiered storage", k.Name)
		}
		if !k.Ignored && k.Consequence != "" && k.Scope == AtStart {
			t.Errorf("%s has a consequence, but no value of it is ever ignored", k.Name)
		}
	}
}

func TestConsequencesOfIgnoredSettings(t *testing.T) {
	started := Static{"log.dirs": "/a,/b", "max.connections": "100", "ssl.keystore.location": "/key.pem"}
	for setting, want := range map[string]struct{ atStart, changed bool }{
		"num.io.threads=3":                                 {false, false},
		"log.retention.ms=5":                               {false, false},
		"my.plugin.option=5":                               {false, false},
		"remote.log.storage.system.enable=true":            {true, true},
		"remote.log.storage.system.enable= FALSE":          {false, false},
		"max.connections.per.ip.overrides=10.0.0.1:0":      {false, false},
		"metadata.log.dir=/b":                              {true, true},
		"metadata.log.dir=/a":                              {false, true},
		"max.connections=100":                              {false, false},
		"max.connections=7":                                {false, false},
		"listener.name.out.max.connections=7":              {false, false},
		"listener.name.out.ssl.client.auth=required":       {false, true},
		"listener.name.out.ssl.keystore.location=/key.pem": {false, false},
		"listener.name.out.ssl.keystore.location=/new.pem": {false, true},
		"listener.name.out.connections.max.reauth.ms=1000": {false, true},
		"listener.name.out.max.connections.per.ip=7":       {true, true},
		"listener.name.OUT.max.connections=7":              {true, true},
		"ssl.provider=BC":                                  {false, true},
	} {
		name, value, _ := strings.Cut(setting, "=")
		if got := (Static{"log.dirs": "/a,/b", name: value}).IgnoredAtStart(name); (got != "") != want.atStart {
			t.Errorf("%s at the start: %q", setting, got)
		}
		if got := started.IgnoredChange(name, value); (got != "") != want.changed {
			t.Errorf("%s as a change: %q", setting, got)
		}
	}
}

func TestLogDirsHaveSeveralNames(t *testing.T) {
	dirs := NewLogDirs([]string{"/srv/data", "/disk2"}, []string{"./data", "/disk2/"})
	for value, want := range map[string][]bool{"": {false, false}, "*": {true, true}, "data": {true, false},
		"/disk2/logs": {false, true}, "/srv/data/, /disk2": {true, true}, "/disk,": {false, false}} {
		if got := dirs.Cordoned(SplitList(value)); !slices.Equal(got, want) {
			t.Errorf("%q cordons %v", value, got)
		}
	}
}

func TestStreamsGroupConfigsStayWithinBrokersBounds(t *testing.T) {
	for setting, valid := range map[string]bool{"streams.num.warmup.replicas=20": true, "streams.num.warmup.replicas=21": false,
		"streams.task.offset.interval.ms=15000": true, "streams.task.offset.interval.ms=14999": false} {
		name, value, _ := strings.Cut(setting, "=")
		if err := CheckGroupChange(name, value, Layers{}); (err == nil) != valid {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
