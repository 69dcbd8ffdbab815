package pgconfig

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const encodeRemedy = "percent-encode special characters, such as @ as %40, / as %2F and % as %25, or move the password to PGPASSWORD"

var (
	errQuoted = errors.New("the URL starts with a quote; remove the quotes, which docker run --env-file keeps as part of the value")
	errSyntax = errors.New("must be postgres://user:password@host:port/database, or key=value pairs; in a URL, " + encodeRemedy)
	errSplit  = errors.New("the URL has an @ after the place where its password ends; " + encodeRemedy)
)

var (
	// passwordInPath matches a URL whose password has a /, so that its end and the real host are in the path.
	// An @ alone is no sign of that, since a database's name may have one.
	passwordInPath = regexp.MustCompile(`^postgres(ql)?://([^@/]*:[^@/]*@[^/?]*|[^@/?]*:[^@/?]*)/[^?]*@[^?]*[:/]`)
	// passwordInUser matches a URL without a path whose parameter password has an @, at which pgx ends a user's name.
	passwordInUser = regexp.MustCompile(`^postgres(ql)?://[^@/]*[?&]password=[^@/]*@`)
	// restOfURL matches the value of a parameter that is the end of a password, and then the real host.
	restOfURL = regexp.MustCompile(`@.*[:/]`)
	// notInName matches what no setting of a server has in its name, but a URL has.
	notInName = regexp.MustCompile(`[:/@"']`)
)

// Parse reads a URL or key=value pairs. Its errors show no password, and it refuses a string in which pgx
// would take a part of the password for a host, a database or a setting, since later errors name those.
func Parse(text string) (*pgxpool.Config, error) {
	if strings.IndexAny(strings.TrimSpace(text), `"'`) == 0 {
		return nil, errQuoted
	}
	if passwordInPath.MatchString(text) || passwordInUser.MatchString(text) {
		return nil, errSplit
	}

	config, err := pgxpool.ParseConfig(text)
	if err != nil {
		return nil, withoutText(err)
	}

	conn := config.ConnConfig
	if isSplitHost(conn.Host) || slices.ContainsFunc(conn.Fallbacks, func(f *pgconn.FallbackConfig) bool { return isSplitHost(f.Host) }) {
		return nil, errSplit
	}
	for name, value := range conn.RuntimeParams {
		if notInName.MatchString(name) { // pgx reads a URL with another scheme as one pair
			return nil, errSyntax
		}
		if restOfURL.MatchString(value) && !takesAnyText(name) {
			return nil, errSplit
		}
	}
	return config, nil
}

// isSplitHost reports whether a host starts with the end of a password. A socket's folder may have any name.
func isSplitHost(host string) bool {
	return strings.Contains(host, "@") && !strings.HasPrefix(host, "/")
}

// takesAnyText reports whether a setting may hold an address. An extension's settings have a dot.
func takesAnyText(name string) bool {
	return strings.EqualFold(name, applicationName) || name == "options" || strings.Contains(name, ".")
}

// withoutText keeps the cause of a parse error. pgx quotes the string, and cannot always find the password in it.
func withoutText(err error) error {
	failure, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return errSyntax
	}

	failure.ConnString = ""
	cause := strings.TrimPrefix(failure.Error(), "cannot parse ``: ")
	switch {
	case strings.HasPrefix(cause, "failed to parse as"): // this one quotes the place of the mistake
		return errSyntax
	case cause == "invalid port":
		return errors.New("the port is no number from 1 to 65535; correct it, or " + encodeRemedy)
	}
	return errors.New(cause)
}
