package iceberg

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

// edit changes the text of a table's metadata.
func edit(table *Table, oldNew ...string) {
	text := strings.NewReplacer(oldNew...).Replace(string(must(os.ReadFile(table.MetadataLocation))))
	check(os.WriteFile(table.MetadataLocation, []byte(text), 0o600))
}

func hintOf(table *Table) string { return table.Location + "/metadata/" + hintFile }

// TestPausedWriterNeverCommitsInVain pauses a commit before each of its calls.
func TestPausedWriterNeverCommitsInVain(t *testing.T) {
	for name, meanwhile := range map[string]func(*client){
		"one commit":               func(c *client) { c.appendFiles(c.load(), 1) },
		"old versions are deleted": func(c *client) { c.appendFiles(c.load(), 25) },
		"replaced": func(c *client) {
			check(os.RemoveAll(c.load().Location))
			c.create()
		},
	} {
		for pause, calls := 0, 1; pause < calls; pause++ {
			dir := t.TempDir()
			zombie, successor := inDirectory(t, dir), inDirectory(t, dir)
			base := zombie.create()
			change := Change{Snapshot: 7, Added: zombie.file(base), Now: start}
			var newest *Table
			var wasVisible bool
			calls = 0
			zombie.hook = func(_ Call, do func() error) error {
				if calls++; calls == pause+1 {
					wasVisible = successor.load().Snapshot(7) != nil
					meanwhile(successor)
					newest = successor.load()
				}
				return do()
			}
			_, err := base.Commit(t.Context(), change)
			if newest == nil {
				break
			}
			calls++
			if !errors.Is(err, ErrConflict) && (err != nil || !wasVisible) {
				t.Errorf("%s before call %d: the commit returned %v", name, pause, err)
			}
			hint := string(must(os.ReadFile(hintOf(base))))
			if hint != fmt.Sprint(newest.version) || !successor.load().isSameVersion(newest) {
				t.Errorf("%s before call %d: the hint is %s, but the successor wrote version %d", name, pause, hint, newest.version)
			}
		}
	}
}

func TestPausedCreatorFindsTheTable(t *testing.T) {
	dir := t.TempDir()
	zombie, successor := inDirectory(t, dir), inDirectory(t, dir)
	zombie.hook = func(call Call, do func() error) error {
		if call.Kind == "commit" {
			successor.appendFiles(successor.create(), 25)
		} else if call.Kind == "rename" {
			t.Error("the hint points readers to an empty table")
		}
		return do()
	}
	wantError(t, errorOf(zombie.Create(t.Context(), orders, Definition{Schema: schemaOf("id long")})), ErrExists.Error())
}

func TestEachCallCanBeInterrupted(t *testing.T) {
	for fault, calls := 0, 1; fault/2 < calls; fault++ {
		c := inDirectory(t, t.TempDir())
		table := c.create()
		calls = 0
		c.hook = func(_ Call, do func() error) error {
			if calls++; calls != fault/2+1 {
				return do()
			}
			if fault%2 == 1 {
				_ = do()
			}
			return errors.New("interrupted")
		}
		if _, err := table.Commit(t.Context(), Change{Added: c.file(table)}); err != nil && !errors.Is(err, ErrConflict) {
			t.Fatal(fault, err)
		}
		c.hook = nil
		if files := must(c.load().Files(t.Context())); len(files) != 1 {
			t.Errorf("after fault %d, the files are %v", fault, files)
		}
	}
}

func TestLoadMendsTheHint(t *testing.T) {
	c := inDirectory(t, t.TempDir())
	table := c.appendFiles(c.create(), 2)
	for _, stale := range []string{"", "1", "99"} {
		check(os.WriteFile(hintOf(table), []byte(stale), 0o600))
		if len(c.load().Snapshots) != 2 || string(must(os.ReadFile(hintOf(table)))) != "3" {
			t.Errorf("the hint %q was trusted or kept", stale)
		}
	}
}

func TestCopiedAndDroppedDirectoriesAreTold(t *testing.T) {
	c, copied := inDirectory(t, t.TempDir()), t.TempDir()
	table := c.appendFiles(c.create(), 25)
	wantError(t, errorOf(c.Create(t.Context(), orders, Definition{Schema: table.Schema})), ErrExists.Error())
	check(os.CopyFS(copied, os.DirFS(c.Directory())))
	wantError(t, errorOf(inDirectory(t, copied).Load(t.Context(), orders)), ErrMoved.Error())
	check(os.Symlink(c.Directory(), copied+"/link"))
	inDirectory(t, copied+"/link").load()

	check(os.RemoveAll(table.Location))
	wantError(t, errorOf(table.Commit(t.Context(), Change{})), ErrConflict.Error())
	wantError(t, errorOf(c.Load(t.Context(), orders)), ErrNoTable.Error())
	if err := writeFile(t.Context(), table.Storage, table.NewFilePath(), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a write to the dropped table returned %v", err)
	}
}

func TestTablesStayAmongTheConnectorsFiles(t *testing.T) {
	const refusal = "may only use files in"
	ctx, dir, outside := t.Context(), t.TempDir(), t.TempDir()
	check(os.WriteFile(outside+"/file", []byte("x"), 0o600))
	check(os.Symlink(outside, dir+"/link"))
	c := inDirectory(t, dir)
	table := c.create()
	for _, place := range []string{outside, "file://" + outside, dir + "/link", dir + "/../" + filepath.Base(outside)} {
		wantError(t, errorOf(newClient(t, dir, connect.Config{WarehouseOption: place})), refusal)
		wantError(t, errorOf(table.Storage.ReadFile(ctx, place+"/file")), refusal)
		wantError(t, table.Storage.Delete(ctx, place+"/file"), refusal)
		table = must(table.Commit(ctx, Change{Properties: map[string]string{"write.data.path": place + "/new"}}))
		wantError(t, writeFile(ctx, table.Storage, table.NewFilePath(), nil), refusal)
	}
	wantError(t, errorOf(c.Create(ctx, Name{"link", "t"}, Definition{Schema: table.Schema})), refusal)
	wantError(t, errorOf(c.Load(ctx, Name{"..", "t"})), "invalid table name")
	if entries := must(os.ReadDir(outside)); len(entries) != 1 {
		t.Errorf("the other directory has %v", entries)
	}
}

func TestMetadataOfOtherEnginesIsKept(t *testing.T) {
	c := inDirectory(t, t.TempDir())
	edit(c.appendFiles(c.create(), 1), `"refs":`, `"theirs":[9007199254740993],"refs":`, `"summary":`, `"theirs":2,"summary":`,
		`"type":"branch"`, `"type":"branch","min-snapshots-to-keep":5`, `"type":"struct"`, `"type":"struct","identifier-field-ids":[1]`,
		"total-records", "other")
	table := c.load()
	wider := schemaOf("id long", "note string")
	wider.Columns[0].ID = 1
	table = c.appendFiles(must(table.Evolve(t.Context(), wider, start)), 1)
	text := string(must(os.ReadFile(table.MetadataLocation)))
	for part, count := range map[string]int{`[9007199254740993]`: 1, `"theirs":2`: 1, `to-keep":5`: 1,
		`ids":[1]`: 2, `"total-records":"2"`: 1} {
		if strings.Count(text, part) != count {
			t.Errorf("want %d times %s in %s", count, part, text)
		}
	}
	edit(table, `"format-version":2`, `"format-version":3`, `"string"`, `"variant"`)
	wantError(t, errorOf(c.load().Commit(t.Context(), Change{})), "has format version 3")
}

func TestDamagedManifestsAreRefused(t *testing.T) {
	c := inDirectory(t, t.TempDir())
	table := c.appendFiles(c.create(), 1)
	for _, path := range must(filepath.Glob(table.Location + "/metadata/*.avro")) {
		content := must(os.ReadFile(path))
		header := bytes.Index(content, content[len(content)-16:]) + 16
		for _, size := range []int{0, header - 1, header, len(content) - 1} {
			check(os.WriteFile(path, content[:size], 0o600))
			wantError(t, errorOf(table.Files(t.Context())), path)
		}
		check(os.WriteFile(path, content, 0o600))
		for i := header; i < len(content); i++ { // no change may cause a panic or a hang
			content[i] ^= 0xff
			_ = decodeAvro(content, func(record) error { return nil })
			content[i] ^= 0xff
		}
	}
}

func TestOptionsWithoutEffectAreRefused(t *testing.T) {
	for options, wrong := range map[string]string{
		"": "warehouse", "warehouse=lake": "warehouse", "warehouse=s3://b": "warehouse",
		"warehouse=/a token=t": "token", "type=rest": "uri",
		"uri=u type=hadoop": "uri", "uri=u scope=s": "scope", "uri=u s3.access-key-id=k": "s3.access-key-id",
		"uri=u s3.sse.key=k": "s3.sse.key", "uri=u rest.signing-name=glue": "rest.signing-name", "uri=u token=t credential=c": "token",
	} {
		if problems := Check(configOf(options)); len(problems) != 1 || problems[optionPrefix+wrong] == "" {
			t.Errorf("%s: %v", options, problems)
		}
	}
}

func configOf(options string) connect.Config {
	config := connect.Config{}
	for option := range strings.FieldsSeq(options) {
		name, value, _ := strings.Cut(option, "=")
		config[optionPrefix+name] = value
	}
	return config
}
