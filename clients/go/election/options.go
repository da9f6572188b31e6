package election

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	byteOrderMark = "\ufeff"
	unsetHint     = "; ELECTION_ENDPOINTS is not set, so set it or start the program with election-agent exec"
)

// Options configures an [Election]. Every field is optional.
type Options struct {
	// Endpoints are the agent URLs. Default: $ELECTION_ENDPOINTS, or localhost:8080.
	// "local://" needs no agent, and is for development and tests only.
	Endpoints []string
	// Kind is the namespace of the election. Default: "default".
	Kind string
	// Name is the candidate name, which gets a random suffix. Default: the host name.
	Name string
	// ExactName omits the suffix, for agents that bind names to credentials.
	ExactName bool
	// Term is the lease duration. Default: 15 seconds.
	Term time.Duration
	// Grace is how long before the lease expires the work is canceled. Default: Term/6.
	Grace time.Duration
	// Priority ranks the candidate. A lower number preempts the leader. Default: 1.
	Priority *int
	// Metadata is text that others can read while this candidate leads, such as its address.
	Metadata string

	// FailBackDelay is how long a preferred candidate waits before it preempts the leader.
	FailBackDelay time.Duration
	// MinTenure is how long a new leader is protected from preemption.
	MinTenure time.Duration
	// LockDelay is how long the election stays vacant after a lease expires.
	LockDelay time.Duration

	// Bearer is a bearer token. Default: $ELECTION_BEARER.
	Bearer string
	// BearerFile is a token file, which is reread after a 401. Default: $ELECTION_BEARER_FILE.
	BearerFile string
	// CAFile contains CA certificates in PEM format, and is reread for each new connection.
	// Default: $ELECTION_TLS_CA.
	CAFile string
	// TLSConfig replaces CAFile, and the client certificate in $ELECTION_TLS_CERT and
	// $ELECTION_TLS_KEY. Elections with the same pointer share connections, so do not modify it
	// after calling [New].
	TLSConfig *tls.Config

	// Logger receives leadership changes and failures. Default: [slog.Default].
	Logger *slog.Logger
	// Clock replaces the system clocks in tests.
	Clock Clock
}

// endpointHint explains a failure of the default endpoint. Call it before resolve.
func (o *Options) endpointHint() string {
	if len(o.Endpoints) == 0 && os.Getenv("ELECTION_ENDPOINTS") == "" {
		return unsetHint
	}
	return ""
}

// resolve fills in the defaults and validates the result.
func (o *Options) resolve(election string) (err error) {
	setDefault(&o.Kind, "default")
	setDefault(&o.Term, 15*time.Second)
	setDefault(&o.Grace, o.Term/6)
	setDefault(&o.Logger, slog.Default())
	o.Logger = electionLogger(o.Logger, o.Kind, election)
	priority := 1
	if o.Priority != nil {
		priority = *o.Priority
	}
	o.Priority = &priority
	if o.Clock == nil {
		o.Clock = systemClock()
	}
	if o.Name == "" && !o.ExactName {
		if o.Name, err = os.Hostname(); err != nil {
			return fmt.Errorf("cannot determine the default Name: %w", err)
		}
	}
	if len(o.Endpoints) == 0 {
		list := os.Getenv("ELECTION_ENDPOINTS")
		setDefault(&list, "localhost:8080")
		o.Endpoints = strings.Split(list, ",")
	}
	var endpoints []string
	for _, text := range o.Endpoints {
		if text = strings.TrimSpace(text); text != "" {
			endpoints = append(endpoints, text)
		}
	}
	o.Endpoints = endpoints
	if o.Bearer == "" && o.BearerFile == "" {
		o.Bearer, o.BearerFile = os.Getenv("ELECTION_BEARER"), os.Getenv("ELECTION_BEARER_FILE")
	}
	if o.TLSConfig == nil {
		setDefault(&o.CAFile, os.Getenv("ELECTION_TLS_CA"))
	}
	if o.isLocal() {
		o.Bearer, o.BearerFile, o.CAFile, o.TLSConfig = "", "", "", nil
	}
	switch {
	case len(o.Endpoints) == 0:
		return errors.New("option Endpoints must not be empty")
	case o.isLocal() && len(o.Endpoints) > 1:
		return errors.New("option Endpoints: local:// must be the only endpoint; it is never a fallback")
	case election == "":
		return errors.New("election name must not be empty")
	case o.Name == "":
		return errors.New("option ExactName requires a Name")
	case o.Term < time.Millisecond:
		return fmt.Errorf("option Term must be at least 1ms, got %v", o.Term)
	case o.Grace < 0 || o.Grace > o.Term/3:
		return fmt.Errorf("option Grace must be between 0 and %v, got %v", o.Term/3, o.Grace)
	case o.Bearer != "" && o.BearerFile != "":
		return errors.New("options Bearer and BearerFile are mutually exclusive")
	case o.CAFile != "" && o.TLSConfig != nil:
		return errors.New("options CAFile and TLSConfig are mutually exclusive")
	}
	return nil
}

func (o *Options) isLocal() bool { return slices.Contains(o.Endpoints, localEndpoint) }

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// maxBackoff is short also with a long term, because the work must resume soon after an outage.
func (o *Options) maxBackoff() time.Duration { return min(o.Term/6, 2*time.Second) }

func (o *Options) resignTimeout() time.Duration { return min(o.Term/6, 2*time.Second) }

func (o *Options) loadBearer() (string, error) {
	token, source := o.Bearer, "Bearer"
	if o.BearerFile != "" {
		data, err := os.ReadFile(o.BearerFile)
		if err != nil {
			return "", fmt.Errorf("cannot read BearerFile: %w", err)
		}
		token, source = string(data), fmt.Sprintf("BearerFile %q", o.BearerFile)
	} else if token == "" {
		return "", nil
	}
	token = strings.TrimSpace(strings.TrimPrefix(token, byteOrderMark))
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r < '!' || r > '~' }) {
		return "", fmt.Errorf("%s must contain one token of printable ASCII characters", source)
	}
	return token, nil
}

// parseEndpoint returns the endpoint with a scheme and without a trailing slash.
func parseEndpoint(text, defaultScheme string) (string, error) {
	if text == localEndpoint {
		return text, nil
	}
	if strings.Contains(text, "@") {
		return "", errors.New("option Endpoints must not contain credentials; use Bearer")
	}
	invalid := fmt.Errorf("option Endpoints: expected http[s]://host[:port][/path] or local://, got %q", text)
	if !strings.Contains(text, "://") {
		text = defaultScheme + "://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || strings.ContainsAny(text, " ,?#") ||
		(u.Scheme != "http" && u.Scheme != "https") {
		return "", invalid
	}
	if _, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && err != nil {
		return "", invalid
	}
	return strings.TrimRight(text, "/"), nil
}
