"""Programs of earlier releases, which `make compat` also runs. Each needs a process of its own."""

import subprocess
import sys
from pathlib import Path

import pytest

PROGRAMS = sorted((Path(__file__).parent / "upgraded").glob("*.py"))


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda path: path.stem)
def test_an_older_program_works(program: Path) -> None:
    subprocess.run([sys.executable, program], check=True)
