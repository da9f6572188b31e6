package election

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

type listError struct{ causes []error }

func (*listError) Error() string     { return "list" }
func (e *listError) Unwrap() []error { return e.causes }

// An isError panics in Is for one target, or for every target if that is nil.
type isError struct{ target error }

func (*isError) Error() string { return "is" }

func (e *isError) Is(target error) bool {
	if e.target == nil || e.target == target {
		panic("Is")
	}
	return false
}

type asError struct{}

func (*asError) Error() string { return "as" }
func (*asError) As(any) bool   { panic("As") }

var applicationErrors = map[string]error{
	"ordinary":          errors.New("ordinary"),
	"nil pointer":       (*fs.PathError)(nil),
	"wrapped":           fmt.Errorf("step: %w", (*fs.PathError)(nil)),
	"list":              (*listError)(nil),
	"Is":                &isError{},
	"Is for one target": &isError{ErrWatchdog},
	"As":                &asError{},
}

// A testLog collects the output of a logger.
type testLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *testLog) has(message string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), message)
}

// An errorCase passes one error of the application to the library.
type errorCase struct {
	*testing.T
	err  error
	opts Options
	log  *testLog
}

func (c errorCase) work(context.Context, *Lease) error           { return c.err }
func (c errorCase) shardWork(context.Context, int, *Lease) error { return c.err }

func (c errorCase) waitForLog(message string) {
	c.Helper()
	for began := time.Now(); !c.log.has(message); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			c.Fatalf("%q was not logged", message)
		}
	}
}

func (c errorCase) expectSame(got error) {
	c.Helper()
	if got != c.err { //nolint:errorlint // the error must not be wrapped
		c.Errorf("got %#v, want the application's error", got)
	}
}

func (c errorCase) election() *Election {
	e := must(New(c.Name(), c.opts))
	c.Cleanup(func() { _ = e.Close() })
	return e
}

func (c errorCase) shards() *Shards {
	s := must(NewShards(c.Name(), 1, c.opts))
	c.Cleanup(func() { _ = s.Close() })
	return s
}

// runJob returns after one call of the function.
func (c errorCase) runJob(result, afterRun error) {
	jobs := must(NewJobs(JobsOptions{Options: c.opts, AfterRun: func(context.Context) error { return afterRun }}))
	function := func(ctx context.Context, _ *Lease, _ time.Time) error {
		_ = jobs.Shutdown(ctx)
		return result
	}
	if err := jobs.Add(c.Name(), "@every 1s", function, JobOptions{}); err != nil {
		c.Fatal(err)
	}
	if err := jobs.Run(context.Background()); err != nil {
		c.Error(err)
	}
}

var errorPaths = map[string]func(errorCase){
	"Run": func(c errorCase) {
		c.expectSame(c.election().Run(context.Background(), c.work))
	},
	"Supervise": func(c errorCase) {
		e := c.election()
		_ = e.Supervise(c.work, nil)
		c.waitForLog("work failed; resigning")
		c.expectSame(e.Status().LastError)
	},
	"Shards.Run": func(c errorCase) {
		c.expectSame(c.shards().Run(context.Background(), c.shardWork))
	},
	"Shards.Supervise": func(c errorCase) {
		_ = c.shards().Supervise(c.shardWork, nil)
		c.waitForLog("work failed; resigning")
	},
	"job": func(c errorCase) {
		c.runJob(c.err, nil)
		c.waitForLog("job failed")
		c.waitForLog("result=failed")
	},
	"AfterRun": func(c errorCase) {
		c.runJob(nil, c.err)
		c.waitForLog("after_run failed")
	},
	"canceled work": func(c errorCase) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		_ = c.election().Run(ctx, func(context.Context, *Lease) error { cancel(); return c.err })
		c.waitForLog("work failed after cancellation")
	},
	"cause of a cancellation": func(c errorCase) {
		ctx, cancel := context.WithCancelCause(context.Background())
		defer cancel(nil)
		_ = c.election().Run(ctx, func(context.Context, *Lease) error { cancel(c.err); return nil })
		c.waitForLog("stepping down")
	},
	"cause of a canceled request": func(c errorCase) {
		ctx, cancel := context.WithCancelCause(context.Background())
		defer cancel(nil)
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			cancel(c.err)
			<-r.Context().Done()
		}))
		defer server.Close()
		c.opts.Endpoints = []string{server.URL}
		if _, err := c.election().Leader(ctx); !errors.Is(err, context.Canceled) {
			c.Errorf("Leader() = %v, want context.Canceled", err)
		}
	},
	"TLS callback": func(c errorCase) {
		server := httptest.NewTLSServer(http.NotFoundHandler())
		defer server.Close()
		c.opts.Endpoints = []string{server.URL}
		c.opts.TLSConfig = server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		c.opts.TLSConfig.VerifyConnection = func(tls.ConnectionState) error { return c.err }
		_ = c.election().Supervise(nil, nil)
		c.waitForLog("request to agent failed; retrying")
	},
}

func TestAnErrorWhoseMethodsPanicIsAnOrdinaryFailure(t *testing.T) {
	var cases sync.WaitGroup // unlike t.Parallel, lets all jobs wait for the same second
	for path, check := range errorPaths {
		for name, err := range applicationErrors {
			cases.Add(1)
			go func(name string, check func(errorCase), err error) {
				defer cases.Done()
				opts, log := localOptions, &testLog{}
				opts.Logger = slog.New(slog.NewTextHandler(log, nil))
				t.Run(name, func(t *testing.T) { check(errorCase{t, err, opts, log}) })
			}(path+"/"+name, check, err)
		}
	}
	cases.Wait()
}

func TestTheLogHasTheStackOfAPanicInUnwrap(t *testing.T) {
	if text := fmt.Sprint(errorArgs((*fs.PathError)(nil))...); !strings.Contains(text, "PathError") {
		t.Errorf("got the fields %q, want the stack of Unwrap", text)
	}
}

func TestAnErrorThatPanicsInUnwrapIsLoggedAsText(t *testing.T) {
	if value := errorArgs((*fs.PathError)(nil))[1]; value != "<nil>" {
		t.Errorf("got the field %#v, want text", value)
	}
}

// describeError reaches this case if the application's type is in a package named errors.
func TestAPanicInUnwrapEndsTheChain(t *testing.T) {
	if cause := errorUnwrap((*fs.PathError)(nil)); cause != nil {
		t.Errorf("errorUnwrap() = %v, want nil", cause)
	}
}

func TestOnlyOneFileExaminesErrors(t *testing.T) {
	unguarded := regexp.MustCompile(`errors\.(Is|As|Unwrap)\(`)
	for _, file := range must(filepath.Glob("*.go")) {
		if file != "inspect.go" && !strings.HasSuffix(file, "_test.go") && unguarded.Match(must(os.ReadFile(file))) {
			t.Errorf("%s must use errorIs, errorAs and errorUnwrap", file)
		}
	}
}
