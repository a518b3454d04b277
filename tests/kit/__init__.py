"""The Python code that several folders of tests share. An entry script finds it from any depth with this line:

    sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
"""

import os
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("LOGBROKER_BUILD", ".")).resolve()
SCALE = int(os.environ.get("LOGBROKER_TEST_SCALE") or 1)
