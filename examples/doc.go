// Package examples holds the programs that the guides in docs/guides describe.
// Each Go program reads LISTEN from the environment. Those that call nodes also read WEIR (their URLs,
// separated by commas) and WEIR_TOKEN.
package examples
