"""One tab of a headless Chromium, driven over its DevTools pipe."""

import base64
import json
import os
import select
import signal
import subprocess

from kraft_cluster import TIMEOUT_SECONDS, Failure, expect, wait_until

FLAGS = [
    "--headless", "--remote-debugging-pipe", "--no-first-run", "--disable-gpu", "--hide-scrollbars",
    "--disable-dev-shm-usage", "--disable-extensions",
    # The sandbox needs rights that containers lack, and the only page is our own.
    "--no-sandbox",
    # Nothing leaves the machine.
    "--disable-background-networking", "--disable-component-update", "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
# Finds the visible element that matches a selector and, if there is one, a label or text.
FIND = """((selector, name) => [...document.querySelectorAll(selector)].find((element) =>
    element.checkVisibility() && [null, element.ariaLabel, element.innerText].includes(name)))"""
KEY_CODES = {"Enter": 13, "Escape": 27, "ArrowRight": 39}


class Browser:
    """`errors` collects exceptions, console errors and violations of the security policy.
    `requests` collects the method and URL of each request."""

    def __init__(self, folder):
        self.errors, self.requests = [], []
        self._unread, self._last_id, self._session = b"", 0, None
        # Chromium reads commands from descriptor 3 and answers on 4.
        script = 'exec chromium "$@" 3<&0 4>&1 </dev/null >&2'
        with open(os.path.join(folder, "chromium.log"), "wb") as log:
            self._process = subprocess.Popen(
                ["sh", "-c", script, "sh", *FLAGS, f"--user-data-dir={folder}/chromium"],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, start_new_session=True,
                env={**os.environ, "HOME": folder, "TMPDIR": folder})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()

    def open(self, url):
        if not self._session:
            target = self.call("Target.createTarget", url="about:blank")
            self._session = self.call("Target.attachToTarget", flatten=True, **target)["sessionId"]
            for domain in ["Runtime", "Log", "Network"]:
                self.call(f"{domain}.enable")
            self.resize(1280, 900)
        self.call("Page.navigate", url=url)

    def call(self, method, **params):
        self._last_id += 1
        command = {"id": self._last_id, "method": method, "params": params}
        if self._session:
            command["sessionId"] = self._session
        self._process.stdin.write(json.dumps(command).encode() + b"\0")
        self._process.stdin.flush()
        while (message := self._receive()).get("id") != self._last_id:
            self._record(message.get("method"), message.get("params"))
        if "error" in message:
            raise Failure(f"{method}: {message['error']}")
        return message["result"]

    def _receive(self):
        pipe = self._process.stdout.fileno()
        while b"\0" not in self._unread:
            chunk = select.select([pipe], [], [], TIMEOUT_SECONDS)[0] and os.read(pipe, 1 << 20)
            if not chunk:
                raise Failure("Chromium doesn't answer")
            self._unread += chunk
        message, self._unread = self._unread.split(b"\0", 1)
        return json.loads(message)

    def _record(self, event, params):
        if event == "Network.requestWillBeSent":
            self.requests.append((params["request"]["method"], params["request"]["url"]))
        elif event == "Runtime.exceptionThrown":
            self.errors.append(json.dumps(params["exceptionDetails"]))
        elif event == "Runtime.consoleAPICalled" and params["type"] == "error":
            self.errors.append(json.dumps(params["args"]))
        elif event == "Log.entryAdded":
            # Chromium also logs each answer with an error status, which the page expects.
            entry = params["entry"]
            if entry["level"] == "error" and entry["source"] != "network":
                self.errors.append(entry["text"])

    def evaluate(self, expression):
        answer = self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        if "exceptionDetails" in answer:
            raise Failure(f"{expression}: {answer['result'].get('description')}")
        return answer["result"].get("value")

    def text(self, selector):
        """The text of the first visible match, or "" if there is none."""
        return self.evaluate(f"{FIND}({json.dumps(selector)}, null)?.innerText") or ""

    def wait_for(self, selector, text):
        try:
            wait_until(f"{selector} shows {text!r}", lambda: text in self.text(selector))
        except Failure as failure:
            raise Failure(f"{failure}. It shows {self.text(selector)!r}") from None

    def click(self, selector, name=None):
        """Clicks with the mouse, so an element that is covered doesn't get it.

        The page may move the element before the click arrives. Such a click is discarded and
        repeated.
        """
        find = f"{FIND}({json.dumps(selector)}, {json.dumps(name)})"

        def hits():
            point = self.evaluate(f"""{{
                const element = {find};
                element?.scrollIntoView({{ block: "center" }});
                const place = () => JSON.stringify({find}?.getBoundingClientRect());
                const before = place(), box = element?.getBoundingClientRect();
                window.miss = null;
                box && addEventListener("click", (event) => {{
                    if ({find}?.contains(event.target)) return;
                    window.miss = place() === before ? "covered" : "moved";
                    event.preventDefault();
                    event.stopImmediatePropagation();
                }}, {{ capture: true, once: true }});
                box && {{ x: box.x + box.width / 2, y: box.y + box.height / 2 }};
            }}""")
            if not point:
                return False
            for kind in ["mousePressed", "mouseReleased"]:
                self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1,
                          **point)
            miss = self.evaluate("window.miss")
            expect(miss != "covered", f"nothing covers {selector} {name or ''}")
            return not miss

        wait_until(f"there is a {selector} {name or ''}", hits)

    def fill(self, selector, text):
        self.evaluate(f"{{ const field = document.querySelector({json.dumps(selector)});"
                      "field.focus(); field.select(); }")
        self.call("Input.insertText", text=text)

    def press(self, key):
        for kind in ["keyDown", "keyUp"]:
            self.call("Input.dispatchKeyEvent", type=kind, key=key, text="\r" * (key == "Enter"),
                      windowsVirtualKeyCode=KEY_CODES[key])

    def resize(self, width, height):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height,
                  deviceScaleFactor=1, mobile=False)

    def set_hidden(self, is_hidden):
        window = self.call("Browser.getWindowForTarget")["windowId"]
        self.call("Browser.setWindowBounds", windowId=window,
                  bounds={"windowState": "minimized" if is_hidden else "normal"})
        wait_until("the tab knows it", lambda: self.evaluate("document.hidden") == is_hidden)

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
