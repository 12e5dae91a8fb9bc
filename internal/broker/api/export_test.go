package api

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tagged is a row of taggedTable, for the tests that start a node.
type Tagged struct {
	Name, Place, Doc string
	Carrier          kmsg.Key
	Tag              uint32
	Needs            []string     // such as "Alter Cluster"
	Command, Answer  reflect.Type // nil for an option
	AuditFields      []string     // of a typical entry; nil if it only reads
}

func (c command[C, A]) describe(t *Tagged) {
	t.Command, t.Answer = reflect.TypeFor[C](), reflect.TypeFor[A]()
	if c.entry != nil {
		t.AuditFields = slices.Sorted(maps.Keys(c.entry(*new(C), *new(A))))
	}
}

func TaggedTable() (all []Tagged) {
	for _, row := range taggedTable {
		t := Tagged{Name: row.name, Place: string(row.place), Doc: row.doc, Carrier: row.carrier, Tag: row.tag}
		if row.cluster != 0 {
			t.Needs = append(t.Needs, fmt.Sprint(row.cluster, " Cluster"))
		}
		if row.topic != 0 {
			t.Needs = append(t.Needs, fmt.Sprint(row.topic, " Topic"))
		}
		if row.command != nil {
			row.command.(interface{ describe(*Tagged) }).describe(&t)
		}
		if row.setting != nil {
			t.AuditFields = []string{"Adopted[]." + row.auditField}
		} else if row.auditField != "" {
			t.AuditFields = []string{row.auditField}
		}
		all = append(all, t)
	}
	return all
}
