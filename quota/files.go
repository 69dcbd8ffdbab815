package quota

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// File is the content of a policy file and the name that error messages give it.
type File struct{ Name, Text string }

// ReadFile reads a file of up to MaxFileBytes from r.
func ReadFile(name string, r io.Reader) (File, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxFileBytes+1))
	if err != nil {
		return File{}, err
	}
	if len(data) > MaxFileBytes {
		problem := tooManyBytes
		problem.File = name
		return File{}, invalid([]Problem{problem})
	}
	return File{name, string(data)}, nil
}

// ReadFiles reads one file, or all .yaml, .yml and .json files in a directory and its
// subdirectories, sorted by name. It skips names that start with a dot, such as
// the ..data directory of a mounted ConfigMap. A directory without such files is an error.
func ReadFiles(path string) ([]File, error) {
	files, err := readTree(path)
	if err == nil && len(files) == 0 {
		err = fmt.Errorf("%w: directory %s has no .yaml, .yml or .json files", ErrInvalid, path)
	}
	return files, err
}

func readTree(path string) ([]File, error) {
	if !isDirectory(path) {
		r, err := os.Open(path) //nolint:gosec // the user names the file
		if err != nil {
			return nil, err
		}
		defer r.Close()
		file, err := ReadFile(path, r)
		if err != nil {
			return nil, err
		}
		return []File{file}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var files []File
	for _, e := range entries {
		name := filepath.Join(path, e.Name())
		isDocument := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
		if strings.HasPrefix(e.Name(), ".") || !isDocument && !isDirectory(name) {
			continue
		}
		more, err := readTree(name)
		if err != nil {
			return nil, err
		}
		files = append(files, more...)
	}
	return files, nil
}

// isDirectory follows symbolic links.
func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
