// Package examples holds the programs that the guides in docs/guides describe.
// Each Go program reads WEIR (node URLs, separated by commas), WEIR_TOKEN and LISTEN from the environment.
package examples
