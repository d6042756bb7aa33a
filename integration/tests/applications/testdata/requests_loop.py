import os
import time


def repeat(request):
    while not os.path.exists("stop"):
        try:
            request()
            print("ok", flush=True)
        except Exception as error:
            print("failed:", repr(error), flush=True)
        time.sleep(0.2)
