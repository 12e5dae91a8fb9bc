package textfile

import (
	"bufio"
	"errors"
	"io"
)

// ErrWorkbook means that a file is in a spreadsheet program's own format.
var ErrWorkbook = errors.New("the input is a workbook or an archive, not text")

// workbookMarks start a ZIP archive, such as .xlsx, .ods and .numbers, and a compound file, such as .xls.
var workbookMarks = []string{"PK\x03\x04", "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"}

// RefuseWorkbook returns a reader of in that fails with ErrWorkbook, before it returns any byte, if in is a workbook.
// It waits for more input only while the bytes so far could start one.
func RefuseWorkbook(in io.Reader) io.Reader { return &workbookCheck{in: bufio.NewReader(in)} }

type workbookCheck struct {
	in     *bufio.Reader
	passed bool
}

func (c *workbookCheck) Read(p []byte) (int, error) {
	if !c.passed {
		for _, mark := range workbookMarks {
			if found, err := c.startsWith(mark); err != nil {
				return 0, err
			} else if found {
				return 0, ErrWorkbook
			}
		}
		c.passed = true
	}
	return c.in.Read(p)
}

func (c *workbookCheck) startsWith(mark string) (bool, error) {
	for n := 1; n <= len(mark); n++ {
		start, err := c.in.Peek(n)
		if err == io.EOF && len(start) > 0 {
			return false, nil
		} else if err != nil || string(start) != mark[:n] {
			return false, err
		}
	}
	return true, nil
}
