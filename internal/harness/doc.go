// Package harness runs real servers as child processes, for tests, benchmarks and failure scenarios.
// It needs no container engine, and works as root and as an ordinary user.
//
// A Group owns processes and their files, and starts Redis, Redis Cluster and PostgreSQL.
// Tests use it through package testenv.
package harness
