package election

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

// With the argument "rules", the test binary prints scheduled times for a comparison with electctl.
// tests/clients/job_programs.py has the protocol.
func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != "rules" {
		os.Exit(m.Run())
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Split(lines.Text(), "\t")
		at := must(strconv.ParseInt(words[1], 10, 64))
		if s, err := parseSchedule(words[2], "", at); err != nil {
			fmt.Printf("error\t%v\n", err)
		} else {
			fmt.Printf("%d\t%d\n", s.latest(at), s.next(at))
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
