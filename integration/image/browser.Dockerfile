
# browser opens the status page, and reads its printout.
FROM bare AS browser
RUN apt-get update \
 && apt-get install -y --no-install-recommends chromium-headless-shell fonts-liberation fonts-dejavu-core poppler-utils \
 && apt-get clean
