# Plans on pull requests, and applies what is merged into main. It needs these variables of the repository:
#   AWS_PLAN_ROLE, AWS_APPLY_ROLE  from `tofu output workflow_roles`
#   AWS_REGION, BOOT_BUCKET        bucket_region and boot_bucket of cluster.auto.tfvars
#   PGRUN_URL, PGRUN_SHA256        of pgrun-linux-amd64, 0.8.0 or later, which new instances get too
name: tofu
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
  id-token: write
concurrency: tofu-${{ github.ref }}
jobs:
  tofu:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0} # the archive dates each file by its last commit
      - uses: opentofu/setup-opentofu@v1
        with: {tofu_wrapper: false}
      - name: Pack the inventory
        env:
          URL: ${{ vars.PGRUN_URL }}
          SHA256: ${{ vars.PGRUN_SHA256 }}
          BUCKET: ${{ vars.BOOT_BUCKET }}
        run: |
          curl --fail --silent --show-error --location --output pgrun-linux-amd64 "$URL"
          echo "$SHA256  pgrun-linux-amd64" | sha256sum --check --strict
          chmod +x pgrun-linux-amd64
          ./pgrun-linux-amd64 user-data -i inventory --binary "s3://$BUCKET/pgrun-linux-{arch}" \
            --updates "s3://$BUCKET/inventory.tar.gz" --archive inventory.tar.gz > user-data.yml
      - uses: aws-actions/configure-aws-credentials@v4
        with:
          aws-region: ${{ vars.AWS_REGION }}
          role-to-assume: ${{ github.event_name == 'push' && vars.AWS_APPLY_ROLE || vars.AWS_PLAN_ROLE }}
      # The numbers are lowered, since instances that this change adds are not running yet. The plan compares them.
      - name: Check the inventory with the running instances
        run: |
          ./pgrun-linux-amd64 site.yml -i inventory --syntax-check \
            -e '{cluster: {expected: {etcd: 1, postgres: 1, balancers: 0, poolers: 0, backup: 0, monitor: 0}}}'
      - run: tofu init -input=false
      - if: github.event_name == 'pull_request'
        run: tofu plan -input=false -lock=false # this role writes nothing, not even the lock
      - if: github.event_name == 'push'
        run: tofu apply -input=false -lock-timeout=10m -auto-approve
