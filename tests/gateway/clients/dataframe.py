"""Reads a URL with pandas, and prints each record. Writes the answer's headers to the file "headers", as curl -D does.

    python3 dataframe.py URL [AUTHORIZATION]

It reads the body only when the file "go" exists.
"""

import sys
import time
import urllib.request
from http.client import HTTPResponse
from pathlib import Path

import pandas


class Pause(urllib.request.BaseHandler):
    def http_response(self, request: urllib.request.Request, answer: HTTPResponse) -> HTTPResponse:
        Path("headers").write_text(str(answer.headers))
        while not Path("go").exists():
            time.sleep(0.02)
        return answer

    https_response = http_response


urllib.request.install_opener(urllib.request.build_opener(Pause))
url = sys.argv[1]
headers = {"Authorization": sys.argv[2]} if len(sys.argv) > 2 else None
frame = pandas.read_json(url, lines="framing=jsonl" in url, storage_options=headers)
print("\n".join(frame["payload"]))
