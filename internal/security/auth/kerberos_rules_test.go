//go:build integration

package auth

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestKerberosRulesGiveKafkasNames(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(choices string) string {
		all := strings.Split(choices, " ")
		return all[random.IntN(len(all))]
	}
	rule := func() string {
		own := "RULE:" + pick("[1:$1] [1:$1@$0] [2:$1] [2:$1@$0] [2:$2-$1] [2:$1/$2@$0] [1:x$0] [3:$3]") +
			pick(`  (.*) () (.*@A\.ORG) (^a.*$) (ann|Bob) (\w+) ([^@]*@B)`) +
			pick(`  s/@.*// s/.*/app/ s/.*/x/g s/n/N/ s/n/N/g s/(.)(.*)@.*/$2$1/ s/[@.]/_/g s//-/g s/\W/\$/g s/^(\w+).*/$1_$12/`) +
			pick("  /L /U L /")
		return pick(own + " " + own + " DEFAULT")
	}
	var lines, ours []string
	for range 20_000 {
		texts := []string{rule(), rule(), rule()}[random.IntN(3):]
		name, realm := pick("ann Bob kafka svc_a.b HOST$ Éva")+pick("  /node.a.org /ann /a/b"), pick("A.ORG A.ORG a.org B")
		user := ""
		if rules, err := ParseKerberosRules(texts, "A.ORG"); err == nil {
			user, _ = rules.Apply(strings.Split(name, "/"), realm)
		}
		lines, ours = append(lines, strings.Join(texts, ",")+" "+name+"@"+realm), append(ours, user)
	}
	java := exec.Command("java", "-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8", "-cp", os.Getenv("GREGOR_KAFKA_JARS")+"/*",
		"testdata/KerberosNames.java")
	java.Stdin, java.Stderr = strings.NewReader(strings.Join(lines, "\n")), os.Stderr
	out, err := java.Output()
	if err != nil || len(strings.Fields(string(out))) < len(lines)/4 {
		t.Fatal("Kafka has named too few users:", err)
	}
	for i, theirs := range strings.Split(string(out), "\n")[:len(lines)] {
		if theirs != ours[i] {
			t.Fatalf("%s: got %q, but Kafka %q", lines[i], ours[i], theirs)
		}
	}
}
