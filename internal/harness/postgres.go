package harness

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/jackc/pgx/v5"
)

// nobody is the user and group of PostgreSQL under root, as which it refuses to run.
const nobody = 65534

// Postgres is a PostgreSQL server. Committed data survives Kill, but not a crash of the machine.
type Postgres struct {
	*Process
	URL string
}

// Postgres creates a database, starts its server under the name "postgres", and waits until it answers.
// Settings have the form name=value. Unless they say otherwise, fsync is off.
func (g *Group) Postgres(ctx context.Context, host Host, settings ...string) (*Postgres, error) {
	bin, err := postgresPrograms()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(g.Dir, "postgres")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	var user *syscall.Credential
	if os.Geteuid() == 0 {
		user = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(dir, nobody, nobody); err != nil {
			return nil, err
		}
	}
	initdb := exec.CommandContext(ctx, filepath.Join(bin, "initdb"), //nolint:gosec // an installed program
		"--pgdata", dir, "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync")
	initdb.Dir, initdb.SysProcAttr = dir, &syscall.SysProcAttr{Credential: user}
	if _, err := Output(initdb); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "pg_hba.conf"), []byte("host all all "+host.IP()+"/24 trust\n"), 0o600); err != nil { //nolint:dupword // all databases, all users
		return nil, err
	}

	port, err := Port()
	if err != nil {
		return nil, err
	}
	args := []string{filepath.Join(bin, "postgres"), "-D", dir, "-h", host.IP(), "-p", strconv.Itoa(port), "-k", ""}
	for _, setting := range append([]string{"max_connections=200", "fsync=off"}, settings...) {
		args = append(args, "-c", setting)
	}
	// SIGQUIT needs crash recovery too, but unlike SIGKILL it leaves no backends or shared memory behind.
	p, err := g.Start(Program{Name: "postgres", Args: args, Dir: dir, Host: host, user: user, KillSignal: syscall.SIGQUIT})
	if err != nil {
		return nil, err
	}
	url := "postgres://postgres@" + host.Address(port) + "/postgres?sslmode=disable"
	return &Postgres{Process: p, URL: url}, p.Await(ctx, func(ctx context.Context) error {
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			return err
		}
		return conn.Close(ctx)
	})
}

// postgresPrograms returns the directory of initdb and postgres, which Debian keeps out of the PATH.
func postgresPrograms() (string, error) {
	if initdb, err := exec.LookPath("initdb"); err == nil {
		initdb, err = filepath.EvalSymlinks(initdb)
		return filepath.Dir(initdb), err
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		return "", errors.New("initdb is not in the PATH; install PostgreSQL (Debian: apt-get install postgresql)")
	}
	return filepath.Dir(found[len(found)-1]), nil
}
