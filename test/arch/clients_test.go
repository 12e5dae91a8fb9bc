package arch

import (
	"fmt"
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// clientCode has the directories whose packages reach the broker through Kafka's protocol.
	clientCode = []string{"internal/service", "internal/connect", "internal/sql", "internal/app", "cmd", "connect", "eventstore", "gregortest", "streams"}
	// optionTags add to a request or a response that also does its usual work. All other tags belong to commands.
	optionTags = []string{"AdoptEpochTag", "AdoptTag", "ConnectorsTag", "CountTag", "DisplacedNodesTag", "HealthTag", "InspectTag",
		"JoiningVotersTag", "LeftOutNodesTag", "LaggingVotersTag", "OtherListenersTag", "OutdatedNodesTag", "PermanentTag", "ReasonTag", "RestoredFromTag"}

	recordRequest = regexp.MustCompile(`^kmsg\.(New|NewPtr)?(Fetch|Produce)Request`)
	tagConstant   = regexp.MustCompile(`^wire\.\w+Tag$`)
)

// handBuiltRequests describes the places where a client goes around packages direct and tagged.
func handBuiltRequests(s source) (found []string) {
	if s.test || !within(clientCode, s.pkg) {
		return nil
	}
	report := func(e ast.Expr, advice string) {
		found = append(found, fmt.Sprintf("%s:%d uses %s: %s", s.path, s.fset.Position(e.Pos()).Line, types.ExprString(e), advice))
	}
	ast.Inspect(s.file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.CompositeLit:
			generic, isGeneric := n.Type.(*ast.IndexListExpr)
			declaresCommand := isGeneric && strings.HasPrefix(types.ExprString(generic.X), "tagged.")
			return !declaresCommand
		case *ast.CallExpr:
			setsTag := types.ExprString(n.Fun) == "wire.SetTag" && s.pkg != "internal/service/kit/tagged"
			if setsTag && !tagConstant.MatchString(types.ExprString(n.Args[1])) {
				report(n.Args[1], "send commands with package kit/tagged")
			}
		case *ast.SelectorExpr:
			name := types.ExprString(n)
			if recordRequest.MatchString(name) && s.pkg != "internal/service/kit/direct" {
				report(n, "read and append with package kit/direct")
			}
			if tagConstant.MatchString(name) && name != "wire.SetTag" && !slices.Contains(optionTags, n.Sel.Name) {
				report(n, "declare a command with package kit/tagged, or add an option to optionTags in clients_test.go")
			}
		}
		return true
	})
	return found
}

func TestClientsShareOneSenderReaderAndAppend(t *testing.T) {
	for _, s := range sources(t) {
		for _, wrong := range handBuiltRequests(s) {
			t.Error(wrong)
		}
	}
}

func TestPlantedRequestsAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`kmsg.NewPtrFetchRequest()`:                1,
		`&kmsg.ProduceRequest{}`:                   1,
		`wire.SetTag(tags, wire.TrashTag, c)`:      1,
		`wire.SetTag(tags, trashCommand.Tag, c)`:   1,
		`wire.SetTag(tags, wire.ReasonTag, r)`:     0,
		`tagged.AnyNode[C, A]{Tag: wire.TrashTag}`: 0,
		`kmsg.NewPtrOffsetFetchRequest()`:          0,
	} {
		s, err := parse("internal/service/admin/planted.go", []byte("package p\nvar _ = "+code))
		if err != nil {
			t.Fatal(err)
		}
		if got := handBuiltRequests(s); len(got) != want {
			t.Errorf("%s: got %q, want %d findings", code, got, want)
		}
	}
}
